package group

import "slices"

const (
	// paceWindowMillis is the least time over which a member's speed is taken: it may commit one partition after the
	// other, and would seem to be done with the second in no time.
	paceWindowMillis = 10_000
	// paceWindows is how many of these are remembered.
	paceWindows = 4
	// pacesMax bounds the clients of a group whose speed outlives their membership.
	pacesMax = 32
)

// pace is how long a member takes for a record: the time between two of its commits over the records between them. A
// member that waits for records looks slow, so the fastest of the last windows counts. That is never faster than
// the member is, as long as it works off its records one after the other.
type pace struct {
	sinceMillis int64 // the commit from which on records count; 0 before the first
	records     int64
	windows     [paceWindows]int64 // nanoseconds for a record; 0 is none
	next        int
	// lastRecords is how far its last advancing commit went, at lastMillis.
	lastRecords, lastMillis int64
}

// committed takes a commit that was so many records further than the one before, and returns how many nanoseconds
// the member takes for a record when a window has ended; 0 otherwise.
func (p *pace) committed(records, nowMillis int64) int64 {
	if records > 0 {
		p.lastRecords, p.lastMillis = records, nowMillis
	}
	if p.sinceMillis == 0 || nowMillis < p.sinceMillis { // or the clock was put back
		p.sinceMillis = nowMillis
		return 0
	}
	p.records += records
	took := nowMillis - p.sinceMillis
	if took < paceWindowMillis {
		return 0
	}
	counted := p.records
	p.sinceMillis, p.records = nowMillis, 0
	if counted == 0 {
		return 0 // it had nothing to do, or stood still
	}
	p.windows[p.next%paceWindows] = max(took*1_000_000/counted, 1)
	p.next++
	fastest := int64(0)
	for _, nanos := range p.windows {
		if nanos > 0 && (fastest == 0 || nanos < fastest) {
			fastest = nanos
		}
	}
	return fastest
}

// clientPace is what is remembered of a client: one that was too busy comes back as another member, and may never get
// as far as a commit again.
type clientPace struct {
	clientID    string
	recordNanos int64
}

// remember notes a client's speed, the last one noted first.
func (a *activity) remember(clientID string, recordNanos int64) {
	a.paces = slices.DeleteFunc(a.paces, func(p clientPace) bool { return p.clientID == clientID })
	a.paces = slices.Insert(a.paces, 0, clientPace{clientID, recordNanos})
	a.paces = a.paces[:min(len(a.paces), pacesMax)]
}

// recordNanos is how long a client takes for a record, or, when it was never measured, the slowest that was; 0 is not known.
func (a *activity) recordNanos(clientID string) (slowest int64) {
	for _, p := range a.paces {
		if p.clientID == clientID {
			return p.recordNanos
		}
		slowest = max(slowest, p.recordNanos)
	}
	return slowest
}
