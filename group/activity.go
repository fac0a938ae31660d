package group

import "slices"

// activity is what tells operators how well a group does. It lives in memory: a coordinator that loads the group
// begins anew.
type activity struct {
	// commits counts the commits of members.
	commits int64
	// rebalanceCount counts all rebalances; rebalances has those of the last hour by cause, losses members that were
	// lost by why. nil is none.
	rebalanceCount     int64
	rebalances, losses *hourly
	// members is how many there were at the last rebalance, for groups that do not say why they have one.
	members int
	// overrun is the last member that was too busy to come back in time.
	overrun LostMember
	paces   []clientPace
	// departed are ids that left a consumer group of late, the last ones first.
	departed []string
	// departures are the same for the classic protocol.
	departures []departure
	// overrunNanos is how long a record took in the last overrun that could be measured; 0 is none.
	overrunNanos int64
	// shrunkMillis is when shrinkIfAbandoned last freed memory.
	shrunkMillis int64
}

// LostMember is a member that the coordinator has given up.
type LostMember struct {
	AtMillis int64 // 0: there is none
	MemberID string
	ClientID string
	// PollIntervalMillis is how long it was allowed to be busy.
	PollIntervalMillis int64
}

// Activity is how well a group does, in the memory of its coordinator.
type Activity struct {
	Members    int
	Generation int32 // or epoch
	// NotReady says that a streams group has members but cannot assign tasks.
	NotReady bool
	// PollIntervalMillis is the longest time that a member may be busy with what it has fetched: clients send
	// max.poll.interval.ms as their rebalance timeout. Without members it is that of Overrun.
	PollIntervalMillis int64
	// Commits and Rebalances only grow, from when the group was loaded on.
	Commits    int64
	Rebalances int64
	// RebalancesLastHour has how many had which cause, LostLastHour how many members were lost for which.
	RebalancesLastHour, LostLastHour []CauseCount
	Overrun                          LostMember
	// RecordNanos is how long a record takes the client that Overrun names, or else the slowest that is known; see pace.
	// 0 is not known.
	RecordNanos int64
}

// CauseCount is how often something had a cause.
type CauseCount struct {
	Cause Cause
	Count int
}

// describeActivity says what became of the group of late.
func (g *group) describeActivity(nowMillis int64) Activity {
	a := &g.activity
	described := Activity{
		Commits: a.commits, Rebalances: a.rebalanceCount, RebalancesLastHour: a.rebalances.counts(nowMillis), LostLastHour: a.losses.counts(nowMillis),
		Overrun: a.overrun, RecordNanos: a.recordNanos(a.overrun.ClientID), PollIntervalMillis: a.overrun.PollIntervalMillis,
	}
	if slices.ContainsFunc(described.LostLastHour, func(c CauseCount) bool { return c.Cause == CausePollOverrun }) {
		described.RecordNanos = max(described.RecordNanos, a.overrunNanos)
	}
	switch {
	case g.classic != nil:
		described.Members, described.Generation = len(g.classic.members), g.classic.generation
		if described.Members > 0 {
			described.PollIntervalMillis = g.classic.rebalanceTimeoutMillis()
		}
	case g.streams != nil:
		described.Members, described.Generation = len(g.streams.order), g.streams.epoch
		described.NotReady = g.streams.state() == StateNotReady
		for _, member := range g.streams.order {
			described.PollIntervalMillis = max(described.PollIntervalMillis, int64(member.RebalanceTimeoutMillis))
		}
	case g.consumer != nil:
		described.Members, described.Generation = len(g.consumer.order), g.consumer.epoch
		longest := int32(0)
		for _, member := range g.consumer.order {
			longest = max(longest, member.rebalanceTimeoutMillis)
		}
		if longest > 0 {
			described.PollIntervalMillis = int64(longest)
		}
	}
	return described
}

// rebalanced notes that a group of now so many members rebalances, and returns why: without a cause the number of members tells.
func (a *activity) rebalanced(why Cause, members int, nowMillis int64) Cause {
	if why == 0 {
		switch {
		case members > a.members:
			why = CauseMemberJoined
		case members < a.members:
			why = CauseMemberLeft
		default:
			why = CauseMetadataChanged
		}
	}
	a.members = members
	a.rebalanceCount++
	a.rebalances = a.rebalances.add(why, nowMillis)
	return why
}

// lost notes a member that is out without having said so, or because it was too busy.
func (a *activity) lost(why Cause, member LostMember) {
	a.losses = a.losses.add(why, member.AtMillis)
	if why == CausePollOverrun {
		a.overrun = member
	}
}

// departedMax bounds the ids that are remembered of those who left, and departedBytesMax each of them.
const (
	departedMax      = 16
	departedBytesMax = 256
)

// left notes a member of a consumer group that said it goes.
func (a *activity) left(memberID string) {
	if len(memberID) > departedBytesMax {
		return // no client of this world has such a one, and the group would keep it for as long as it is there
	}
	a.departed = slices.Insert(a.departed, 0, memberID)
	a.departed = a.departed[:min(len(a.departed), departedMax)]
}

// returned says whether a member left of late and is back: a client keeps its id for as long as it lives, and of the
// consumer protocol leaves the group when max.poll.interval.ms has passed, without a reason.
func (a *activity) returned(memberID string) bool {
	at := slices.Index(a.departed, memberID)
	if at >= 0 {
		a.departed = slices.Delete(a.departed, at, at+1)
	}
	return at >= 0
}

const (
	hourlyBucketMillis = 5 * 60_000
	hourlyBuckets      = 12
	causesEnd          = int(CauseGroupNotStored) + 1
)

// hourly counts events of the last hour by cause, in steps of five minutes. nil has none.
type hourly struct {
	newest  int64 // number of the newest bucket, since 1970
	buckets [hourlyBuckets][causesEnd]int32
}

// add counts an event and returns the counter, which it makes if need be.
func (h *hourly) add(why Cause, nowMillis int64) *hourly {
	if h == nil {
		h = &hourly{newest: nowMillis / hourlyBucketMillis}
	}
	h.pass(nowMillis)
	h.buckets[h.newest%hourlyBuckets][why]++
	return h
}

// remove takes back an event that add has counted at that time.
func (h *hourly) remove(why Cause, atMillis int64) {
	if bucket := atMillis / hourlyBucketMillis; h != nil && bucket <= h.newest && bucket > h.newest-hourlyBuckets {
		count := &h.buckets[bucket%hourlyBuckets][why]
		*count = max(*count-1, 0)
	}
}

// pass forgets what is older than an hour.
func (h *hourly) pass(nowMillis int64) {
	now := nowMillis / hourlyBucketMillis
	for range min(now-h.newest, hourlyBuckets) {
		h.newest++
		h.buckets[h.newest%hourlyBuckets] = [causesEnd]int32{}
	}
	h.newest = max(h.newest, now)
}

// counts returns what there was in the last hour, by cause.
func (h *hourly) counts(nowMillis int64) (list []CauseCount) {
	if h == nil {
		return nil
	}
	h.pass(nowMillis)
	for why := range causesEnd {
		total := int32(0)
		for i := range h.buckets {
			total += h.buckets[i][why]
		}
		if total > 0 {
			list = append(list, CauseCount{Cause(why), int(total)})
		}
	}
	return list
}
