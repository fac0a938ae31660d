package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

// reviewed elects broker 1, in the absence of broker 3, over broker 2, which has other records from offset 4 on.
func (r *restarted) reviewed() ApplyReviews {
	v := r.verdict(VerdictElect, 1)
	v.LeaderEpoch = 100
	v.Reviews = []Review{{Broker: 2, Since: 100, SetAside: true, From: 4, Uncommitted: true}, {Broker: 3, Since: 100, Winner: Winner{1, 5, 2, 3}}}
	command := ApplyReviews{[]Verdict{v}}
	if err := r.try(command); err != nil {
		r.Fatal(err)
	}
	return command
}

func TestReviewsAfterAnElection(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	if err := r.try(ApplySurvey{[]Verdict{r.verdict(VerdictElect, 1)}}); !errors.Is(err, ErrStalePartition) {
		t.Errorf("a verdict from before the finalization: %v", err)
	}
	own := r.verdict(VerdictElect, 1)
	if own.Reviews = []Review{{Broker: 1}}; !errors.Is(r.try(ApplyReviews{[]Verdict{own}}), ErrInvalidRequest) {
		t.Error("a leader under review is accepted")
	}
	r.reviewed()
	p := r.partition(0)
	if p.UncommittedEpoch != 100 || !p.Provisional() || !slices.Equal(p.ELR, []int32{3}) || !p.MayLackRecordsOf(99) || p.MayLackRecordsOf(100) || p.AcceptedLossOf(99) {
		t.Errorf("%+v", *p)
	}
	lost, _ := p.Log(2)
	if err := r.try(ReportLogs{2, r.epoch(2), []LogReport{{restartedTopic, 0, lost.ID, LogLost}}}); err != nil || len(r.partition(0).Reviews) != 1 {
		t.Errorf("a new log needs no review: %+v: %v", *r.partition(0), err)
	}
}

func TestOverrulingADisputeGivesUpOnlyThatReplica(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	r.reviewed()
	err := errors.Join(r.try(ReportDisputes{r.epoch(2), []DisputeReport{{restartedTopic, 0, 100, Dispute{Broker: 2, From: 4, To: 7}}}}),
		r.try(ElectLeaders{[]Election{{Topic: restartedTopic, Leader: 1, Unclean: true}}}))
	disputing, _ := r.partition(0).Review(2)
	if absent, found := r.partition(0).Review(3); err != nil || !disputing.Accepted || !found || absent.Accepted || !r.partition(0).AcceptedLossOf(1) {
		t.Errorf("%+v: %v", *r.partition(0), err)
	}
}

func TestUncleanElectionsOfTwoHistoriesGetDifferentEpochs(t *testing.T) {
	epochAfter := func(skip uint32) int32 {
		r := newRestarted(t, LevelMax, -1)
		r.image = applyAll(t, r.image, SkipProducerIDs{Count: skip}, ElectLeaders{[]Election{{Topic: restartedTopic, Leader: 1, Unclean: true}}})
		return r.partition(0).LeaderEpoch
	}
	if epoch := epochAfter(1 << 24); epoch == epochAfter(1<<25) {
		t.Errorf("both have epoch %d", epoch)
	}
}

// Older releases apply the same commands, and must compute the same image.
func TestElectionsBelowLevel3AreUnchanged(t *testing.T) {
	r := newRestarted(t, LevelRecovery, -1)
	before := r.partition(0).LeaderEpoch
	r.image = applyAll(t, r.image, StartBroker{ID: 2, DirectoryID: [16]byte{2}, MinISR: 2, PreviousEpoch: r.epoch(2), Unsynced: []TopicID{restartedTopic}})
	if elr := r.partition(0).ELR; !slices.Equal(elr, []int32{3}) {
		t.Errorf("ELR %v after a restart with unsynced writes", elr)
	}
	r.image = applyAll(t, r.image, SkipProducerIDs{Count: 1 << 24}, ElectLeaders{[]Election{{Topic: restartedTopic, Leader: 1, Unclean: true}}})
	if p := r.partition(0); p.LeaderEpoch != before+1 || hasReviewState(r.image) {
		t.Errorf("after epoch %d: %+v", before, *p)
	}
}

func TestFailoverPrefersAReplicaWithALog(t *testing.T) {
	for level, want := range map[FeatureLevel]int32{LevelRecovery: 2, LevelMax: 3} {
		p := Partition{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{2, 3}, Logs: []ReplicaLog{{Made: true}, {}, {Made: true}}}
		if newRestarted(t, level, -1).image.elect(&p); p.Leader != want {
			t.Errorf("level %d: broker %d leads", level, p.Leader)
		}
	}
}

func TestReviewStateFixture(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	command := r.reviewed()
	command.Verdicts[0].Foreign = true
	r.image = applyAll(t, r.image, RecordDeletion{[]PartitionDeletion{{Topic: r.image.topics[0].ID, Deletion: Deletion{Offset: 2, Epoch: 100}}}})
	r.image = applyAll(t, r.image, RecordCompaction{[]PartitionDeletion{{Topic: r.image.topics[0].ID, Deletion: Deletion{Offset: 3, Epoch: 100}}}})
	frame := AppendCommand(nil, command)
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("%+v is read as %+v: %v", command, decoded, err)
	}
	if decoded, err := DecodeImage(AppendImage(nil, r.image)); err != nil || !decoded.topics[0].equal(r.image.topics[0]) {
		t.Errorf("the snapshot is read differently: %v", err)
	}
	var section encoder
	encodeReviewState(&section, r.image)
	got := fmt.Sprintf("%x\n%x\n", frame, section.dst)
	if want, err := os.ReadFile("testdata/reviews-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
