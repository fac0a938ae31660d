package engine

import (
	"testing"
	"time"
)

func TestNarrowRewritesACorruptEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		batch            int
		epoch            int32
		unsaved, records bool
		left             [2]int // defects after Narrow without and with again
	}{
		"raised":                       {batch: 4, epoch: 68},
		"lowered to the previous one":  {batch: 3, epoch: 2},
		"the last, never issued":       {batch: 8, epoch: 70},
		"the last, below the previous": {batch: 8, epoch: 4},
		"the last, possibly divergent": {batch: 8, epoch: 7, left: [2]int{1, 0}},
		"with corrupt records":         {batch: 4, epoch: 68, records: true, left: [2]int{1, 1}},
		"unsaved, within an epoch":     {batch: 4, epoch: 68, unsaved: true},
		"unsaved, between two":         {batch: 3, epoch: 68, unsaved: true, left: [2]int{1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEpochScene(t)
			if !c.unsaved {
				s.pass(15 * time.Second)
			}
			s.restart(c.epoch, c.records, c.batch)
			s.leadUnder(9)
			for i, want := range c.left {
				if left, err := s.step.Narrow(t.Context(), s.id, i == 1); err != nil || len(left) != want {
					t.Fatalf("call %d left %v: %v", i, left, err)
				}
			}
			if c.left[1] == 0 {
				s.restart(0, false)
				s.expectHistory(0)
				s.expect(s.all, s.readAll(0))
			}
		})
	}
}

func TestLogIsLedDespiteARaisedEpochInItsLastBatch(t *testing.T) {
	for _, raised := range [][]int{{8}, {7, 8}} {
		s := newEpochScene(t)
		s.restart(70, false, raised...)
		s.log.epochLead = -1 // the rig leads under any epoch that it finds
		if err := s.step.Lead(t.Context(), s.id, 6); (err == nil) != (len(raised) == 1) {
			t.Fatalf("batches %v: %v", raised, err)
		} else if err != nil {
			continue
		}
		s.expectHistory(1)
		if _, err := s.step.Narrow(t.Context(), s.id, false); err != nil {
			t.Fatal(err)
		}
		s.expectHistory(0)
		s.all = append(s.all, s.fill(1, 1000)...)
		s.restart(0, false)
		s.expect(s.all, s.readAll(0))
	}
}

func TestNarrowRewritesACorruptEpochInASealedSegment(t *testing.T) {
	s := newDamageScene(t)
	s.flip(3, 15)
	s.flip(79, 13)
	s.detect()
	if left := s.narrow(); len(left) > 0 {
		t.Fatalf("batches %v are quarantined", left)
	}
	s.expect(s.all, s.readEach())
}

func TestNarrowKeepsAPossibleEpochIfThereAreOtherReplicas(t *testing.T) {
	for epoch, want := range map[int32]int{6: 1, 68: 0} {
		for _, again := range []bool{false, true} {
			s := newEpochScene(t)
			s.pass(15 * time.Second)
			s.restart(epoch, false, 4) // between two batches of epoch 4
			s.leadUnder(9)
			s.log.replication.role.Kind = RoleLeader
			if left, err := s.step.Narrow(t.Context(), s.id, again); err != nil || len(left) != want {
				t.Errorf("epoch %d, again %t: left %v: %v", epoch, again, left, err)
			}
		}
	}
}
