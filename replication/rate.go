package replication

import (
	"sync"
	"time"
)

// throttleBurst is how much unused rate a broker keeps.
const throttleBurst = 4 * TickInterval

// sharedRate counts the bytes that a broker's throttle has allowed, and those that its Nodes have used.
type sharedRate struct {
	mu            sync.Mutex
	earned, spent float64
	at            time.Duration // on the clock of the Node that is furthest ahead
}

// bucket is one Node's token bucket of bytes. It may go into debt. After a transfer it is empty until the broker has
// earned everything spent up to then, so Nodes take turns.
type bucket struct {
	shared *sharedRate
	rate   float64 // per second; 0 is no limit
	tokens float64
	turn   float64 // sharedRate.spent after this Node's last transfer
}

func (b *bucket) refill(now time.Duration, rate int64) {
	begins := b.rate == 0
	if b.rate = float64(rate); rate == 0 {
		return
	}
	s := b.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	if begins { // the debt of an earlier throttle is void
		s.earned, s.at = s.spent, max(s.at, now-TickInterval)
	}
	if now > s.at {
		s.earned, s.at = min(s.earned+b.rate*(now-s.at).Seconds(), s.spent+b.rate*throttleBurst.Seconds()), now
	}
	b.tokens = s.earned - b.turn
}

// allowance returns how many bytes may be transferred now, up to most.
func (b *bucket) allowance(most int64) int64 {
	switch {
	case b.rate == 0:
		return most
	case b.tokens <= 0:
		return 0
	}
	return int64(min(float64(most), b.rate*TickInterval.Seconds()+1))
}

func (b *bucket) take(bytes int64) {
	if b.rate == 0 {
		return
	}
	s := b.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spent += float64(bytes)
	b.turn, b.tokens = s.spent, s.earned-s.spent
}
