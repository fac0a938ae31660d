package txn

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyATransactionThatStaysUnclaimedHangs(t *testing.T) {
	p, s, now := Partition{Topic: "t"}, Suspects{}, time.Duration(0)
	old, other := Open{Partition: p, Producer: Producer{ID: 1}}, Open{Partition: p, Producer: Producer{ID: 2}, FirstOffset: 5}
	next := Open{Partition: p, Producer: Producer{ID: 1}, FirstOffset: 9}
	check := func(pause time.Duration, stable int64, open []Open, claimed map[Claim]bool, wantDue bool, want ...Open) {
		t.Helper()
		now += pause
		due := s.Observe(now, map[Partition]Progress{p: {StableOffset: stable}})
		for _, p := range due {
			s.Judge(now, p, open, claimed)
		}
		if len(due) > 0 != wantDue || !slices.Equal(s.Hanging(), want) {
			t.Fatalf("at %v: due %v, hanging %v", now, due, s.Hanging())
		}
	}
	check(0, 0, nil, nil, false)
	check(suspectAfter, 0, []Open{old}, map[Claim]bool{old.Claim(): true}, true)
	check(suspectAfter-1, 0, nil, nil, false) // a claimed one is checked less and less often
	check(1, 0, []Open{old}, nil, true)       // its marker may have come just before the claims
	check(time.Second, 9, []Open{next}, nil, true)
	check(time.Second, 9, []Open{next, other}, nil, true, next)
	check(time.Second, 9, []Open{next, other}, nil, true, next, other)
	check(time.Second, 5, []Open{other}, nil, true, other) // the abort of one does not hide the other
	check(time.Second, 5, []Open{other}, map[Claim]bool{other.Claim(): true}, true)
	if s.Observe(now, nil); len(s) != 0 {
		t.Error("a partition without open transactions is remembered")
	}
}
