package volume

// A Device controls its server through the server's standard input and output. It sends a setup and then commands,
// and waits for the reply to each.

import (
	"fmt"
	"time"
)

// holdMax ends a stall or a freeze that the parent does not end. A killed parent cannot exit while it has requests in flight.
const holdMax = time.Minute

type setup struct {
	Bytes        int64
	CanLosePower bool
	Power        Power
}

type action int

const (
	setSpeed action = iota
	ignoreFlushes
	stall
	cut
	thaw
	powerOn
)

type command struct {
	Action action
	Speed  Speed
}

type reply struct {
	Failure    string
	HasStalled bool
	Damage     Damage
}

func (s *server) execute(c command, now time.Duration) reply {
	switch c.Action {
	case setSpeed:
		s.Speed = c.Speed
	case ignoreFlushes:
		s.medium.ignoresFlushes = true
	case stall:
		s.stalling = true
		return reply{HasStalled: s.writesInStall > 0}
	case cut:
		s.medium.cut()
		s.stalling, s.writesInStall = false, 0
		s.frozenUntil = now + holdMax
	case thaw:
		if now >= s.frozenUntil {
			return reply{Failure: fmt.Sprintf("the device resumed by itself %v after the cut", holdMax)}
		}
		s.frozenUntil = 0
		for i := range s.pending {
			s.pending[i].due = 0
		}
	case powerOn:
		return reply{Damage: s.medium.powerOn()}
	}
	return reply{}
}
