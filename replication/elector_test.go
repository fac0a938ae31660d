package replication

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// summaryOf describes a log by its high watermark, its end, and pairs of epoch and first offset.
func summaryOf(broker int32, highWatermark, end int64, epochs ...int64) *LogSummary {
	s := &LogSummary{Broker: broker, KnownEpoch: 9, HighWatermark: highWatermark, End: end}
	for pair := range slices.Chunk(epochs, 2) {
		s.Epochs = append(s.Epochs, engine.Epochs{{Epoch: int32(pair[0]), Start: pair[1]}}...)
	}
	return s
}

func (s *LogSummary) knowing(epoch int32) *LogSummary { s.KnownEpoch = epoch; return s }
func (s *LogSummary) from(start int64) *LogSummary    { s.Start = start; return s }

func TestElectionComparesLogs(t *testing.T) {
	const wait = 0
	for name, c := range map[string]struct {
		elr, down, replaced, original []int32
		reviews                       []meta.Review
		disputes                      []meta.Dispute
		logs                          []*LogSummary
		want, overdue                 int32
		stale                         []int32
	}{
		"the longest eligible log": {elr: []int32{1, 2}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 7, 9, 0, 0)}, want: 2, overdue: 2, stale: []int32{1}},
		"an ineligible log that extends the eligible one": {elr: []int32{1, 3}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 5, 9, 0, 0, 1, 7)}, want: 2, overdue: 2},
		"an ineligible log that committed where the eligible one diverges": {elr: []int32{1, 3}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 4, 6, 0, 0), summaryOf(2, 8, 9, 0, 0, 1, 5)}, want: 2, overdue: 2, stale: []int32{1}},
		"not a higher epoch that may have been superseded": {elr: []int32{1, 3},
			logs: []*LogSummary{summaryOf(1, 4, 6, 0, 0), summaryOf(2, 5, 9, 0, 0, 1, 5), summaryOf(3, 4, 6, 0, 0)}, want: 1, overdue: 1},
		"nor at once, while a third replica could tell": {elr: []int32{1, 3}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 4, 6, 0, 0), summaryOf(2, 5, 9, 0, 0, 1, 5)}, want: wait, overdue: 1},
		"not over committed records of the eligible log": {elr: []int32{1, 3},
			logs: []*LogSummary{summaryOf(1, 6, 6, 0, 0), summaryOf(2, 9, 9, 0, 0, 1, 5), summaryOf(3, 6, 6, 0, 0)}, want: 1, overdue: 1},
		"a higher epoch that the eligible log never outlived": {elr: []int32{1, 3}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 4, 6, 0, 0).knowing(1), summaryOf(2, 5, 9, 0, 0, 1, 5)}, want: 2, overdue: 2},
		"not by way of a log that only extends the eligible one": {elr: []int32{1},
			logs: []*LogSummary{summaryOf(1, 4, 6, 0, 0), summaryOf(2, 4, 7, 0, 0).knowing(0), summaryOf(3, 5, 9, 0, 0, 1, 5)}, want: 2, overdue: 2},
		"committed records over a newer uncommitted epoch": {elr: []int32{1, 2}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 5, 6, 0, 0, 7, 5), summaryOf(2, 9, 9, 0, 0)}, want: 2, overdue: 2, stale: []int32{1}},
		"a longer log, even with deleted records": {elr: []int32{1, 3}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0).from(3), summaryOf(2, 5, 9, 0, 0)}, want: 2, overdue: 2},
		"not if it may have missed an unrecorded deletion": {elr: []int32{1, 3}, down: []int32{3}, reviews: []meta.Review{{Broker: 2}},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0).from(3), summaryOf(2, 5, 9, 0, 0)}, want: 1, overdue: 1},
		"but a longer log that disputes, after retention": {elr: []int32{1, 3}, down: []int32{3}, reviews: []meta.Review{{Broker: 2}}, disputes: []meta.Dispute{{Broker: 2}},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0).from(3), summaryOf(2, 5, 9, 0, 0)}, want: 2, overdue: 2},
		"not what an unclean election gave up": {elr: []int32{1}, down: []int32{3}, reviews: []meta.Review{{Broker: 2, Since: 2, Accepted: true}},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 9, 9, 0, 0)}, want: 1, overdue: 1},
		"never without an eligible log": {elr: []int32{3}, down: []int32{3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 9, 9, 0, 0)}, want: wait, overdue: wait},
		"one log waits for a second": {elr: []int32{1, 2}, down: []int32{2, 3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0)}, want: wait, overdue: 1},
		"a live replica is awaited": {elr: []int32{1, 2},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 5, 5, 0, 0)}, want: wait, overdue: 1},
		"a replaced disk is no witness": {elr: []int32{1, 3}, down: []int32{3}, replaced: []int32{2},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 0, 0)}, want: wait, overdue: 1},
		"nor is a replica that is being added": {elr: []int32{1, 3}, down: []int32{3}, original: []int32{1, 3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), summaryOf(2, 0, 0)}, want: wait, overdue: 1},
		"the only remaining copy does not wait": {elr: []int32{1}, down: []int32{3}, replaced: []int32{3},
			logs: []*LogSummary{summaryOf(1, 5, 5, 0, 0), {Broker: 2, Failed: true}}, want: 1, overdue: 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := &rig{T: t, image: meta.NewImage()}
			r.commit(meta.FormatCluster{ClusterID: "c"})
			r.commit(meta.RaiseLevel{Level: meta.LevelFloor})
			p := &meta.Partition{Leader: meta.NoLeader, Replicas: []int32{1, 2, 3}, ELR: c.elr, Reviews: c.reviews, Disputes: c.disputes}
			if c.original != nil {
				p.Original, p.Target = c.original, p.Replicas
			}
			for _, id := range p.Replicas {
				log := meta.ReplicaLog{Made: true}
				if slices.Contains(c.replaced, id) {
					log.Previous = meta.LogID{1}
				}
				if p.Logs = append(p.Logs, log); !slices.Contains(c.down, id) {
					r.commit(meta.StartBroker{ID: id})
				}
			}
			for waited, want := range map[patience]int32{waitForWitness: c.want, overdue: c.overdue} {
				v, decided := comparison{r.image, p, c.logs}.elect(waited)
				if decided != (want != wait) || v.Broker != want || decided && !slices.Equal(v.Stale, c.stale) {
					t.Errorf("patience %d: decided %t, %+v; want broker %d", waited, decided, v, want)
				}
			}
		})
	}
}

// restoreRig is a rig with an Elector on each broker.
type restoreRig struct {
	*rig
	electors []*Elector
}

const restoreSession = time.Second

func newRestoreRig(t *testing.T) restoreRig {
	return withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
}

func withElectors(base *rig, level meta.FeatureLevel) restoreRig {
	r := restoreRig{rig: base}
	r.commit(meta.RaiseLevel{Level: level})
	for id := int32(1); id <= 3; id++ {
		r.electors = append(r.electors, NewElector(id, restoreSession, rand.New(rand.NewPCG(1, uint64(id)))))
	}
	return r
}

func (r restoreRig) survey() {
	for _, elector := range r.electors {
		items, brokers := elector.Plan(r.now, r.image)
		var summaries []LogSummary
		for _, id := range brokers {
			summaries = append(summaries, r.hosts[id].node.Survey(items)...)
		}
		if command := elector.Decide(r.now, r.image, items, summaries); len(command.Verdicts) > 0 {
			r.commit(command.At(r.image))
		}
	}
}

func (r restoreRig) electUntil(what string, done func(*meta.Partition) bool) {
	r.Helper()
	r.until(what, func() bool { r.survey(); return done(r.partition()) })
}

func hasLeader(p *meta.Partition) bool { return p.Leader != meta.NoLeader }
func allInSync(p *meta.Partition) bool { return len(p.ISR) == 3 }

// loseAllAndRestore leaves all brokers down. Those in stale lack the acknowledged record b; 2 and 3 are eligible.
func (r restoreRig) loseAllAndRestore(checkpointed bool, stale ...int32) {
	r.produce(plain("a", "1"))
	r.converge()
	var restores []func()
	for _, id := range stale {
		disk := r.hosts[id].disk.Crash(1)
		restores = append(restores, func() { r.hosts[id].disk = disk })
	}
	r.produce(plain("b", "2"))
	if r.converge(); checkpointed {
		r.pass(12 * time.Second)
	}
	r.cut(1, 2, 3)
	for _, restore := range restores {
		restore()
	}
}

func TestStaleReplicaDoesNotLead(t *testing.T) {
	for _, order := range [][]int32{{2, 1, 3}, {2, 3, 1}, {1, 2, 3}, {3, 2, 1}} {
		r := newRestoreRig(t)
		r.loseAllAndRestore(false, 2)
		r.start(order[0])
		r.start(order[1])
		before, epoch := r.now, r.partition().LeaderEpoch
		r.electUntil("a leader", hasLeader)
		if p := r.partition(); p.Leader == 2 || r.now-before >= 2*restoreSession || p.LeaderEpoch < epoch+epochSkipMin {
			t.Fatalf("order %v: after %v: %+v", order, r.now-before, *p)
		}
		r.start(order[2])
		r.electUntil("all replicas", allInSync)
		r.expect("a=1", "b=2")
	}
}

func TestLateReplicaReplacesAStaleLeader(t *testing.T) {
	for _, checkpointed := range []bool{false, true} {
		r := newRestoreRig(t)
		r.loseAllAndRestore(checkpointed, 1, 2)
		r.start(1)
		r.start(2)
		r.electUntil("two replicas", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
		r.start(3)
		r.electUntil("all replicas", allInSync)
		r.expect("a=1", "b=2")
	}
}

func TestSurveyOmitsLogsThatAreNotAtRest(t *testing.T) {
	r := newRestoreRig(t)
	r.produce(plain("a", "1"))
	r.cut(1, 2, 3)
	r.start(2)
	r.pass(time.Second)
	item := SurveyItem{r.topic().ID, 0, r.partition().LeaderEpoch}
	newer := item
	newer.LeaderEpoch++
	if got := r.hosts[2].node.Survey([]SurveyItem{item, newer}); len(got) != 1 || got[0].SurveyItem != item || got[0].End != 1 {
		t.Errorf("%+v", got)
	}
}

func twoInSync(p *meta.Partition) bool { return len(p.ISR) == 2 }

func TestCommittedRecordsBeatWritesToALoneStaleLeader(t *testing.T) {
	r := newRestoreRig(t)
	r.loseAllAndRestore(true, 2)
	r.start(2)
	r.electUntil("a leader", hasLeader)
	r.pass(100 * time.Millisecond)
	r.check(r.result(r.hosts[2].submit(engine.Append{Batch: plain("acks", "1"), LeaderOnly: true})))
	r.startUntil(allInSync, 1, 3)
	r.expect("a=1", "b=2")
	r.expectSalvage("2: acks=1")
}

// The snapshot has a tail that was truncated later, and no high watermark covers what replaced it.
func TestStaleReplicaWithADivergentTailDoesNotLead(t *testing.T) {
	r := newRestoreRig(t)
	r.produce(plain("a", "1"))
	r.converge()
	r.hosts[1].isolated = true
	r.hosts[1].submit(engine.Append{Batch: plain("never", "acknowledged")})
	r.pass(100 * time.Millisecond)
	disk, stored := r.hosts[1].disk.Crash(1), r.image
	r.cut(1)
	r.produce(plain("b", "2"))
	r.start(1)
	r.converge()
	r.cut(2, 3, 1)
	r.hosts[1].disk, r.hosts[1].stored = disk, stored
	r.start(1)
	r.start(2)
	r.electUntil("two replicas", twoInSync)
	r.start(3)
	r.electUntil("all replicas", allInSync)
	r.expect("a=1", "b=2")
}

// Broker 1 commits its old tail in a later epoch, without writing to that epoch. Broker 2 has other records there.
func TestLaterCommitBeatsAHigherEpoch(t *testing.T) {
	r := newReviewRig(t, "2")
	r.produce(plain("a", "1"))
	r.converge()
	r.hosts[2].isolated, r.hosts[3].isolated = true, true
	r.hosts[1].submit(engine.Append{Batch: plain("x", "1")})
	r.pass(100 * time.Millisecond)
	r.hosts[1].isolated, r.hosts[2].isolated = true, false
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 2}}})
	r.pass(20 * time.Millisecond)
	r.hosts[2].submit(engine.Append{Batch: plain("y", "1")})
	r.pass(100 * time.Millisecond)
	r.cut(2)
	r.hosts[1].isolated, r.hosts[3].isolated = false, false
	r.until("x to be committed", func() bool { return r.hosts[1].log.State().HighWatermark == 2 })
	r.hosts[1].stored = r.image
	r.cut(3, 1)
	r.start(1)
	r.start(2)
	r.electUntil("two replicas", twoInSync)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "x=1")
}

func TestOldUncleanElectionDoesNotExcuseAStaleReplica(t *testing.T) {
	r := newRestoreRig(t)
	r.produce(plain("a", "1"))
	r.converge()
	snapshot := r.hosts[2].disk.Crash(1)
	r.produce(plain("b", "2"))
	r.cut(1, 2, 3)
	r.start(1)
	r.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: r.topic().ID, Leader: 1, Unclean: true}}})
	r.startUntil(allInSync, 2, 3)
	r.converge()
	r.cut(1, 2, 3)
	r.hosts[2].disk = snapshot
	r.start(1)
	r.start(2)
	r.electUntil("two replicas", twoInSync)
	r.startUntil(allInSync, 3)
	r.expect("a=1", "b=2")
}

func TestLocalStartOfATieredLogDoesNotDecide(t *testing.T) {
	r := newRig(t, engine.LogConfig{}, map[string]string{"remote.storage.enable": "true"})
	r.commit(meta.ChangeRemoteLog{LeaderEpoch: r.partition().LeaderEpoch, Log: meta.RemoteLog{Topic: r.topic().ID, Version: 1, End: 100}})
	r.cut(1, 2, 3)
	r.start(1)
	r.start(2)
	elector := NewElector(1, restoreSession, rand.New(rand.NewPCG(1, 1)))
	items, _ := elector.Plan(r.now, r.image)
	summaries := []LogSummary{*summaryOf(1, 100, 150, 0, 0), *summaryOf(2, 100, 100, 0, 0).from(100)}
	for i := range summaries {
		summaries[i].SurveyItem, summaries[i].BrokerEpoch = items[0], r.epochOf(summaries[i].Broker)
	}
	if verdicts := elector.Decide(r.now+restoreSession, r.image, items, summaries).Verdicts; len(verdicts) != 1 || verdicts[0].Broker != 1 {
		t.Errorf("%+v", verdicts)
	}
}
