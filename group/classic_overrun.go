package group

import "slices"

// Only the Java client says that it leaves because max.poll.interval.ms has passed. librdkafka and the Python clients
// leave without a reason, and static members just stop their heartbeats. Such a client joins again without a member id
// at its next poll, on the same connection; a restarted one has another connection.

// departure is a member of the classic protocol that is out, and was too busy if it returns.
type departure struct {
	LostMember
	joinedMillis int64
	// records is the size of the poll that it is processing, 0 if unknown.
	records int64

	connection string
	// counted is the loss that it was counted as meanwhile, or 0.
	counted Cause
}

func newDeparture(member LostMember, joinedMillis int64, speed *pace) departure {
	d := departure{LostMember: member, joinedMillis: joinedMillis}
	if speed.lastMillis > d.polledMillis() { // librdkafka commits records in the background once it has handed them out
		d.records = speed.lastRecords
	}
	return d
}

// polledMillis is the latest time at which a member that was too busy can have polled.
func (d *departure) polledMillis() int64 { return d.AtMillis - d.PollIntervalMillis }

func (m *classicMember) departure(nowMillis int64) departure {
	return newDeparture(LostMember{nowMillis, m.id, m.clientID, int64(m.rebalanceTimeoutMillis)}, m.joinedMillis, &m.pace)
}

// departureOf describes a member that leaves now; ok is false if the group has none of that id.
func (g *group) departureOf(memberID string, nowMillis int64) (d departure, ok bool) {
	switch {
	case g.classic != nil && g.classic.byID[memberID] != nil:
		return g.classic.byID[memberID].departure(nowMillis), true
	case g.consumer != nil && g.consumer.members[memberID] != nil:
		m := g.consumer.members[memberID]
		return newDeparture(LostMember{nowMillis, m.id, m.clientID, int64(m.rebalanceTimeoutMillis)}, m.joinedMillis, &m.pace), true
	}
	return d, false
}

// noteLeave looks at members that are about to leave.
func (g *group) noteLeave(c call, r *Leave) {
	for i := range r.Members {
		switch d, ok := g.departureOf(r.Members[i].MemberID, c.nowMillis); {
		case !ok:
		case leaveCause(false, r.Members[i].Reason) == CausePollOverrun:
			g.activity.lost(CausePollOverrun, d.LostMember)
		case r.Members[i].Reason == "":
			g.activity.depart(d, r.Connection, 0)
		}
	}
}

// depart remembers a member, unless it was in the group for less than its poll interval.
func (a *activity) depart(d departure, connection string, counted Cause) {
	if connection == "" || d.joinedMillis > d.polledMillis() || len(d.MemberID) > departedBytesMax {
		return
	}
	d.connection, d.counted = connection, counted
	a.departures = slices.Insert(a.departures, 0, d)
	a.departures = a.departures[:min(len(a.departures), departedMax)]
}

// noteReturn counts an overrun if a join comes from a client that has departed.
func (g *group) noteReturn(c call, r *Join) {
	a := &g.activity
	if g.classic != nil && r.MemberID == "" {
		if m := g.classic.static[instanceOf(r.InstanceID)]; m != nil && m.connection == r.Connection { // back within its session
			d := m.departure(c.nowMillis)
			d.records = 0 // nobody knows when its interval ended
			a.depart(d, m.connection, 0)
		}
	}
	at := slices.IndexFunc(a.departures, func(d departure) bool { return d.connection == r.Connection })
	if at < 0 {
		return
	}
	d := a.departures[at]
	a.departures = slices.Delete(a.departures, at, at+1)
	if d.counted != 0 {
		a.losses.remove(d.counted, d.AtMillis)
	} else if d.records > 0 {
		a.overrunNanos = (c.nowMillis - d.polledMillis()) * 1_000_000 / d.records
	}
	d.AtMillis = c.nowMillis
	a.lost(CausePollOverrun, d.LostMember)
}
