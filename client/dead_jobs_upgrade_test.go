package client

import (
	"errors"
	"slices"
	"testing"

	wire "ringlog/internal/nativewire"
)

func TestUnlistedDeadJobsFailOnlyARedriveThatMayHaveMissedOne(t *testing.T) {
	n := &fakeNetwork{responses: map[wire.Kind]wire.Message{
		wire.KindCountDead: &wire.DeadCounts{IsQueue: 1, Partitions: []wire.DeadCount{{Topic: "t", Dead: 2, Unlisted: 1}}},
		wire.KindListDead:  &wire.DeadList{Next: 10, Ranges: []wire.DeadRange{{First: 3, Last: 3}}},
		wire.KindRedrive:   &wire.Redriven{Handled: 1, Revived: 1},
	}}
	c := n.connect(t, Config{})
	for _, test := range []struct {
		offset  int64
		outcome RedriveOutcome
		err     error
	}{{3, Redriven, nil}, {2, NotDead, ErrUnsupported}} {
		outcomes, err := c.Redrive(t.Context(), "q", DeadJob{TopicPartition: TopicPartition{Topic: "t"}, Offset: test.offset})
		if !slices.Equal(outcomes, []RedriveOutcome{test.outcome}) || !errors.Is(err, test.err) {
			t.Errorf("offset %d: %v, %v", test.offset, outcomes, err)
		}
	}
}
