package stream

import (
	"net/netip"
	"testing"
	"time"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

// An address is charged for what it does itself: a hundred useless connections at once cost it nothing, those after them a
// little each, up to a second; it is even again by staying away.
func TestPenalties(t *testing.T) {
	p := newPenalties()
	now := time.Unix(1000, 0)
	pest, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	expect := func(when string, address netip.Addr, want time.Duration) {
		t.Helper()
		if got := p.delay(address, now); got != want {
			t.Errorf("%s: %v waits %v, want %v", when, address, got, want)
		}
	}
	charge := func(count int) {
		for range count {
			p.impose(pest, now)
		}
	}
	free := int(penaltyFree / offencePenalty)
	charge(free)
	expect("what is free", pest, 0)
	charge(10)
	expect("ten more", pest, 10*offencePenalty)
	expect("ten more", other, 0)
	charge(1000)
	expect("a thousand more", pest, penaltyMax)
	now = now.Add(penaltyMax)
	expect("a second later", pest, 0)
	charge(1)
	expect("one more", pest, offencePenalty)
	p.forgive(now)
	expect("not even yet", pest, offencePenalty)
	now = now.Add(penaltyFree + offencePenalty)
	p.forgive(now)
	if len(p.until) != 0 {
		t.Errorf("%d addresses are remembered when all are even", len(p.until))
	}
	charge(free)
	expect("as on the first day", pest, 0)
}

// Whoever has many addresses does not make us remember them all.
func TestPenaltiesAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.PenalizedAddresses, penalizedMax)
	p := newPenalties()
	now := time.Unix(1000, 0)
	address := netip.MustParseAddr("2001:db8::1")
	for range 2 * penalizedMax {
		p.impose(address, now)
		address = address.Next()
	}
	if len(p.until) != penalizedMax {
		t.Errorf("%d addresses are remembered, the limit is %d", len(p.until), penalizedMax)
	}
}
