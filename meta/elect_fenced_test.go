package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestDelayedUncleanElectionDoesNotOverruleALaterDispute(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	command := ElectLeaders{[]Election{{Topic: restartedTopic, Leader: 1, Unclean: true}}}.At(r.image)
	if err := r.try(command); err != nil {
		t.Fatal(err)
	}
	if err := r.try(command); !errors.Is(err, ErrElectionNotNeeded) {
		t.Errorf("a repeated election: %v", err)
	}
	dispute := DisputeReport{restartedTopic, 0, r.partition(0).LeaderEpoch, Dispute{Broker: 2, From: 4, To: 7}}
	if err := r.try(ReportDisputes{r.epoch(2), []DisputeReport{dispute}}); err != nil {
		t.Fatal(err)
	}
	before := fmt.Sprintf("%+v", *r.partition(0))
	if err := r.try(command); !errors.Is(err, ErrStalePartition) || fmt.Sprintf("%+v", *r.partition(0)) != before {
		t.Errorf("%+v: %v", *r.partition(0), err)
	}
}

func TestElectionsAreNotFencedBeforeTheFinalization(t *testing.T) {
	command := ElectLeaders{[]Election{{Topic: restartedTopic, Leader: 1}}}
	if got := command.At(newRestarted(t, LevelRecovery, -1).image); !reflect.DeepEqual(got, command) {
		t.Errorf("an older release cannot read %+v", got)
	}
}

func TestFencedElectionFormat(t *testing.T) {
	command := ElectLeadersAt{[]FencedElection{{Election{TopicID{1}, 2, 3, false}, 4}, {Election{TopicID{5}, 6, 7, true}, 300}}}
	frame := AppendCommand(nil, command)
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("%+v is read as %+v: %v", command, decoded, err)
	}
	got := fmt.Sprintf("%x\n", frame)
	if want, err := os.ReadFile("testdata/elect-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
