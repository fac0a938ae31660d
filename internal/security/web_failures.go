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

// failureLimit limits failed logins. Sources whose hashes collide share a limit, which bounds the memory.
type failureLimit struct {
	mu sync.Mutex
	// The time at which the failures of a slot are forgotten.
	users, addresses [4096]time.Time
}

var failureSeed = maphash.MakeSeed()

// failureSlot is one limit of one source.
type failureSlot struct {
	forgotten *time.Time
	cost      time.Duration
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
		{&f.users[maphash.Comparable(failureSeed, source{address, user})%uint64(len(f.users))], failureWindow / failuresPerUser},
		{&f.addresses[maphash.Comparable(failureSeed, address)%uint64(len(f.addresses))], failureWindow / failuresPerAddress},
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
		if slot.forgotten.Sub(now) > failureWindow-slot.cost {
			return false
		}
	}
	if failed {
		for _, slot := range slots {
			*slot.forgotten = now.Add(max(slot.forgotten.Sub(now), 0) + slot.cost)
		}
	}
	return true
}
