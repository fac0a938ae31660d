package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestExclusionEndsEligibility(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	v := r.verdict(VerdictExclude, 2)
	v.Stale = []int32{2}
	command := ApplyReviews{[]Verdict{v}}
	if err, p := r.try(command), r.partition(0); err != nil || p.Leader != NoLeader || !slices.Equal(p.ELR, []int32{3}) {
		t.Errorf("%v: %+v", err, *p)
	}
	if err := r.try(command); !errors.Is(err, ErrStalePartition) {
		t.Errorf("a late copy: %v", err)
	}
}

func TestExclusionFixture(t *testing.T) {
	verdicts := []Verdict{{Topic: TopicID{1}, Partition: 2, PartitionEpoch: 300, Op: VerdictExclude, Broker: 4, BrokerEpoch: 7, Stale: []int32{4, 5}}}
	encoded := AppendCommand(nil, ApplyReviews{verdicts})
	if want, err := os.ReadFile("testdata/exclusion-8.hex"); err != nil || fmt.Sprintf("%x\n", encoded) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x", err, encoded)
	}
	if got, err := DecodeCommand(encoded); err != nil || !reflect.DeepEqual(got, ApplyReviews{verdicts}) {
		t.Errorf("decoded as %+v: %v", got, err)
	}
	if _, err := DecodeCommand(AppendCommand(nil, ApplySurvey{verdicts})); err == nil {
		t.Error("the command of the previous level has the operation too")
	}
}
