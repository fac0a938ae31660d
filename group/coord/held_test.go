package coord_test

import (
	"sync/atomic"
	"testing"

	"ringlog/group/coord"
)

// full asks a ledger whether there is no room.
type full struct{}

// HeldBytes is a ledger's sum.
func (l *ledger) HeldBytes() int64 { return l.sum }

// One machine fills the room of all; once it is thrown away, or has given something up, there is room again.
func TestMachinesShareWhatTheyMayHold(t *testing.T) {
	s := newScene(t, coord.Options{HeldBytesMax: 100})
	for partition := range int32(2) {
		s.runtime.Lead(partition, 1)
	}
	s.must(0, &add{60})
	s.must(1, &add{39})
	if s.must(0, &full{}) != false || s.must(1, &full{}) != false {
		t.Error("it is full with 99 of 100")
	}
	s.must(1, &add{1})
	if s.must(0, &full{}) != true || s.must(1, &full{}) != true {
		t.Error("it is not full with 100 of 100")
	}
	s.must(1, &add{-1})
	if s.must(0, &full{}) != false {
		t.Error("it is full with 99 of 100 again")
	}
	s.must(0, &add{1})
	s.runtime.Resign(1)
	if s.must(0, &full{}) != false {
		t.Error("what is thrown away is counted")
	}
	s.runtime.Lead(1, 2)
	if s.must(1, &full{}) != true {
		t.Error("what was loaded is not counted")
	}
}

// release makes a part of a ledger's sum reclaimable.
type release struct{ bytes int64 }

func (l *ledger) ReclaimableBytes() int64 { return l.reclaimable }

func TestReclaimableStateMakesNoRequestFull(t *testing.T) {
	var asked atomic.Bool
	s := newScene(t, coord.Options{HeldBytesMax: 100, Reclaim: func() { asked.Store(true) }})
	s.runtime.Lead(0, 1)
	s.must(0, &add{100})
	if memory := s.must(0, &release{60}); memory != (coord.Memory{HeldBytes: 100, MaxBytes: 100, NeededBytes: 100}) || asked.Load() {
		t.Errorf("at the limit: %+v, asked to reclaim: %v", memory, asked.Load())
	}
	s.must(0, &add{59})
	if s.must(0, &full{}) != false || !asked.Load() || s.runtime.NeededBytes() != 99 {
		t.Errorf("%d bytes are needed, asked to reclaim: %v", s.runtime.NeededBytes(), asked.Load())
	}
	s.must(0, &release{159})
	s.must(0, &add{41})
	if s.must(0, &full{}) != true {
		t.Error("it is not full at twice the limit")
	}
}
