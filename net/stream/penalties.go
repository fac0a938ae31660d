package stream

import (
	"net/netip"
	"time"

	"ringlog/internal/base/limits"
)

const (
	// offencePenalty is the time that an address is charged for a connection that was of no use. It is some
	// forty times what such a connection costs us.
	offencePenalty = 5 * time.Millisecond
	// penaltyFree is how much an address may owe before anything follows: a hundred probes
	// of ports or of health at once are usual.
	penaltyFree = 500 * time.Millisecond
	// penaltyMax is the longest that a new connection waits. Others may come from the same address, through a
	// proxy or a translation of addresses: they are delayed, never refused.
	penaltyMax = time.Second
	// penalizedMax bounds the addresses that are remembered.
	penalizedMax = 10_000
)

// penalties are what addresses owe for connections that were of no use: that broke the protocol, or never brought a
// whole frame. Who owes too much waits before his next connection is looked at, so that whoever
// sends nonsense, and comes back at once when he is sent away, does not take the processors from everybody else. sshd has
// the same as PerSourcePenalties. Guarded by the listener's lock; without a clock.
type penalties struct {
	// until is when each address is even; past instants are the same as none.
	until map[netip.Addr]time.Time
}

func newPenalties() penalties { return penalties{until: make(map[netip.Addr]time.Time)} }

// impose charges an address for one connection.
func (p *penalties) impose(address netip.Addr, now time.Time) {
	until, owes := p.until[address]
	if !owes && limits.PenalizedAddresses.CountIf(len(p.until) >= penalizedMax) {
		return // who has so many addresses is not slowed down by what each of them owes
	}
	if until.Before(now) {
		until = now
	}
	until = until.Add(offencePenalty)
	if most := now.Add(penaltyFree + penaltyMax); until.After(most) {
		until = most
	}
	p.until[address] = until
}

// delay returns how long the next connection of an address has to wait.
func (p *penalties) delay(address netip.Addr, now time.Time) time.Duration {
	until, owes := p.until[address]
	if !owes {
		return 0
	}
	return max(until.Sub(now)-penaltyFree, 0)
}

// forgive forgets the addresses that are even.
func (p *penalties) forgive(now time.Time) {
	for address, until := range p.until {
		if !until.After(now) {
			delete(p.until, address)
		}
	}
}
