package security

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"
)

// An address may fail this often at once, and then as often per failureWindow. The limit for one user is lower, so that
// a guesser behind a proxy does not lock out its other users.
const (
	failuresPerUser    = 10
	failuresPerAddress = 100
	failureWindow      = 5 * time.Minute
)

// failureLimit limits failed logins in bounded memory. Each source has two cells, and the one with fewer failures counts,
// so a scraper with an old password locks out only a source that shares both.
type failureLimit struct {
	mu               sync.Mutex
	users, addresses failureTable
}

const failureCells = 4096

// failureTable has the time at which the failures of each cell are forgotten.
type failureTable [2][failureCells]time.Time

func (t *failureTable) cells(hash uint64) [2]*time.Time {
	return [...]*time.Time{&t[0][hash%failureCells], &t[1][hash/failureCells%failureCells]}
}

var failureSeed = maphash.MakeSeed()

// failureSlot is one limit of one source.
type failureSlot struct {
	cells [2]*time.Time
	cost  time.Duration
}

// remaining is how long it takes until the failures are forgotten.
func (s failureSlot) remaining(now time.Time) time.Duration {
	return max(min(s.cells[0].Sub(now), s.cells[1].Sub(now)), 0)
}

func (s failureSlot) add(now time.Time) {
	forgotten := now.Add(s.remaining(now) + s.cost)
	for _, cell := range s.cells {
		if cell.Before(forgotten) {
			*cell = forgotten
		}
	}
}

func (f *failureLimit) slots(address netip.Addr, user string) [2]failureSlot {
	if network, err := address.Prefix(64); err == nil { // an IPv6 host can use its whole network
		address = network.Addr()
	}
	type source struct {
		address netip.Addr
		user    string
	}
	return [...]failureSlot{
		{f.users.cells(maphash.Comparable(failureSeed, source{address, user})), failureWindow / failuresPerUser},
		{f.addresses.cells(maphash.Comparable(failureSeed, address)), failureWindow / failuresPerAddress},
	}
}

func (f *failureLimit) exceeded(address netip.Addr, user string, now time.Time) bool {
	return !f.settle(address, user, false, now)
}

// settle reports whether an attempt is within the limits, and counts it if it also failed.
func (f *failureLimit) settle(address netip.Addr, user string, failed bool, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	slots := f.slots(address, user)
	for _, slot := range slots {
		if slot.remaining(now) > failureWindow-slot.cost {
			return false
		}
	}
	if failed {
		for _, slot := range slots {
			slot.add(now)
		}
	}
	return true
}
