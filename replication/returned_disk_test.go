package replication

import (
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// The elector surveys all replicas for the sake of any one, and decides nothing without the leader's response.
func TestSurveyWithoutAVerdictDoesNotReleaseAReturnedDisk(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{}, map[string]string{"min.insync.replicas": "2"}), meta.LevelMax)
	disk := r.hosts[3].disk
	r.loseAllAndRestore(false, 1, 2, 3)
	r.startUntil(allInSync, 1, 2, 3)
	r.cut(3)
	r.hosts[3].disk = disk.Crash(1)
	r.start(3)
	surveyed := func() bool { return len(r.surveyOf(3, r.partition().LeaderEpoch)) > 0 }
	r.until("a survey before the request", surveyed)
	r.until("the request", func() bool { return len(r.partition().Disputes) > 0 || allInSync(r.partition()) })
	r.until("a survey after the request", surveyed)
	r.pass(2 * time.Second)
	r.startUntil(allInSync)
	r.expect("a=1", "b=2")
	r.expectSalvage()
}

// The election has seen the tail of broker 1.
func TestKnownLogIsTruncatedWithoutAnotherComparison(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
	r.produce(plain("a", "1"))
	r.appendUncommitted()
	r.storeImage(1)
	r.cut(1)
	r.produce(plain("b", "2"))
	r.pass(12 * time.Second) // a checkpoint
	r.cut(2, 3)
	r.start(1)
	r.start(2)
	r.start(3)
	r.electUntil("a leader", hasLeader)
	r.until("all in sync without an elector", func() bool { return allInSync(r.partition()) })
	r.expect("a=1", "b=2")
	r.expectSalvage()
}

func TestReturnedDiskWithAnotherCommittedHistoryGoesToSalvage(t *testing.T) {
	r := withElectors(newRig(t, engine.LogConfig{}, map[string]string{"min.insync.replicas": "2"}), meta.LevelMax)
	disk := r.hosts[3].disk
	r.loseAllAndRestore(false, 1, 2, 3)
	r.startUntil(allInSync, 1, 2, 3)
	r.produce(plain("c", "3"))
	r.cut(3)
	r.hosts[3].disk = disk.Crash(1)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "c=3")
	r.expectSalvage("3: b=2")
}

func TestWhatEndsTheWaitForAComparison(t *testing.T) {
	r := newReviewRig(t, "2")
	r.loseAllAndRestore(false)
	r.startUntil(allInSync, 1, 2, 3)
	r.cut(3)
	r.startUntil(allInSync, 3)
	p := r.hosts[3].node.byKey[partitionKey{r.topic().ID, 0}]
	if p.missedByComparison() {
		t.Error("a log that has matched the leader's waits")
	}
	current := *p.meta
	unclean, reviewed := current, current
	unclean.UncleanEpoch, reviewed.Reviews = current.LeaderEpoch, []meta.Review{{Broker: 3}}
	if p.shown = false; !p.missedByComparison() {
		t.Error("an unknown log does not wait")
	}
	if p.meta = &unclean; p.missedByComparison() {
		t.Error("a log that an unclean election has given up waits")
	}
	p.meta = &reviewed
	if r.surveyOf(3, current.LeaderEpoch); p.missedByComparison() {
		t.Error("a log that was surveyed for its review waits")
	}
}

func TestRecordsOfAnEpochThatAReplicaMissedDoNotDisproveItsOwn(t *testing.T) {
	s := &LogSummary{Broker: 3, End: 4, KnownEpoch: 3, Epochs: engine.Epochs{{Epoch: 3}}}
	leader := &LogSummary{Broker: 1, End: 4, Epochs: engine.Epochs{{Epoch: 3}, {Epoch: 5, Start: 2}}}
	for since, want := range map[int32]bool{0: true, 5: false, 6: true} {
		c := comparison{p: &meta.Partition{Reviews: []meta.Review{{Broker: 3, Since: since}}}}
		if got := c.disposable(s, leader); got != want {
			t.Errorf("under review since epoch %d: disposable is %t", since, got)
		}
	}
}
