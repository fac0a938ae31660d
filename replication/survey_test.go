package replication

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

func (r *rig) surveyOf(id, epoch int32) []LogSummary {
	return r.hosts[id].node.Survey([]SurveyItem{{r.topic().ID, 0, epoch}})
}

func TestSurveyWaitsForTheDisk(t *testing.T) {
	r := newRestoreRig(t)
	h := r.hosts[1]
	h.submit(engine.Append{Batch: plain("a", "1")})
	for h.log.State().Next == 0 {
		r.check(h.engine.Turn())
	}
	r.commit(meta.ApplyReviews{Verdicts: []meta.Verdict{{
		Topic: r.topic().ID, PartitionEpoch: r.partition().PartitionEpoch, Op: meta.VerdictWithdraw, Broker: 2, BrokerEpoch: r.epochOf(2),
	}}})
	p := r.partition()
	if p.Leader != meta.NoLeader {
		t.Fatalf("the leader was not withdrawn: %+v", *p)
	}
	h.node.Apply(Update{Image: r.image, Topics: []Topic{{Topic: r.topic(), Log: func(int32) (*engine.Log, error) { return h.log, nil }}}})
	r.until("a summary", func() bool { return r.surveyOf(1, p.LeaderEpoch) != nil })
	if s := r.surveyOf(1, p.LeaderEpoch)[0]; s.End != 1 || h.log.State().Stored != 1 {
		t.Errorf("%+v with %d stored", s, h.log.State().Stored)
	}
}

func TestSurveyOfAnIdleLeaderWaitsForItsRole(t *testing.T) {
	r := newRestoreRig(t)
	h, led := r.hosts[1], r.partition().LeaderEpoch
	r.cut(2, 3)
	r.fence(1)
	h.node.Apply(Update{Image: r.image, Topics: []Topic{{Topic: r.topic(), Log: func(int32) (*engine.Log, error) { return h.log, nil }}}})
	if old, current := r.surveyOf(1, led), r.surveyOf(1, r.partition().LeaderEpoch); old != nil || current != nil {
		t.Errorf("while the shard can still append: %+v, %+v", old, current)
	}
}

func TestKnownEpochCoversEveryEpochThatALogTookPartIn(t *testing.T) {
	r := newRestoreRig(t)
	r.produce(plain("a", "1"))
	r.hosts[1].stored, r.hosts[2].stored = r.image, r.image
	r.cut(1, 2, 3)
	known := func() (epochs [3]int32) {
		r.pass(time.Second)
		for i := range epochs {
			epochs[i] = r.surveyOf(int32(i+1), r.partition().LeaderEpoch)[0].KnownEpoch
		}
		return epochs
	}
	for id := int32(1); id <= 3; id++ {
		r.start(id)
	}
	if got, current := known(), r.partition().LeaderEpoch; got != [3]int32{0, 0, current} {
		t.Errorf("at startup in epoch %d: %v", current, got)
	}
	r.electUntil("all replicas", allInSync)
	if got, current := known(), r.partition().LeaderEpoch; got != [3]int32{current, current, current} || r.partition().Leader != 2 {
		t.Errorf("under leader %d in epoch %d: %v", r.partition().Leader, current, got)
	}
}

func TestElectorUsesCurrentSummariesAndExceedsTheirEpochs(t *testing.T) {
	r := newRestoreRig(t)
	r.cut(1, 2, 3)
	r.start(1)
	r.start(2)
	elector := r.electors[0]
	items, _ := elector.Plan(r.now, r.image)
	summaries := []LogSummary{*summaryOf(1, 0, 5, 0, 0), *summaryOf(2, 0, 9, 0, 0, 1_000_000, 5)}
	for i := range summaries {
		summaries[i].SurveyItem, summaries[i].BrokerEpoch = items[0], r.epochOf(summaries[i].Broker)
	}
	if got := elector.Decide(r.now+restoreSession, r.image, items, summaries).Verdicts; len(got) != 1 || got[0].LeaderEpoch <= 1_000_000 {
		t.Errorf("%+v", got)
	}
	summaries[0].BrokerEpoch--
	if got := elector.Decide(r.now+restoreSession, r.image, items, summaries).Verdicts; len(got) != 0 {
		t.Errorf("the summary of an earlier process counts: %+v", got)
	}
}

func TestLargeSurveysAreSplitAndCoverAllPartitions(t *testing.T) {
	r := newRestoreRig(t)
	topic := meta.NewTopic{Name: "large", ReplicationFactor: 3}
	r.check(topic.Draw(rand.NewChaCha8([32]byte{1}), surveyItemsMax+100))
	r.commit(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	r.cut(2, 3, 1)
	r.commit(meta.StartBroker{ID: 1, DirectoryID: [16]byte{1}, MinISR: 2, PreviousEpoch: r.epochOf(1)})
	seen := make(map[string]bool)
	for range 2 {
		items, _ := r.electors[0].Plan(r.now, r.image)
		if len(items) != surveyItemsMax {
			t.Fatalf("%d items", len(items))
		}
		for _, item := range items {
			seen[fmt.Sprint(item)] = true
		}
	}
	if len(seen) != r.image.PartitionCount() {
		t.Errorf("%d of %d partitions were surveyed", len(seen), r.image.PartitionCount())
	}
}
