package replication

import (
	"fmt"
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/meta"
)

// newObjectionRig returns a rig in which the disk of the leader hangs. Broker 2 is eligible and down, and its disk is a
// snapshot that lacks the committed record a=2.
func newObjectionRig(t *testing.T) restoreRig {
	r := withElectors(newRig(t, engine.LogConfig{}, nil), meta.LevelMax)
	r.produce(plain("a", "1"))
	snapshot := r.hosts[2].disk.Crash(1)
	r.produce(plain("a", "2"))
	r.cut(3, 2)
	r.hosts[1].health.Stalled, r.hosts[2].disk, r.severed = true, snapshot, between(1, 2)
	return r
}

// listOffline lists the log of a broker as offline, as the failure of a whole disk does.
func (r restoreRig) listOffline(id int32) {
	r.pass(2 * sweepInterval)
	log, _ := r.partition().Log(id)
	r.commit(meta.ReportOfflineLogs{Broker: id, BrokerEpoch: r.epochOf(id), Logs: []meta.LogID{log.ID}})
	r.turn()
}

func (r restoreRig) expectRecovery() {
	r.Helper()
	r.hosts[1].health, r.hosts[1].isolated, r.severed = DiskHealth{}, false, nil
	r.listWithdrawn("both to be in sync", func(p *meta.Partition) bool { return len(p.ISR) == 2 })
	r.expectPrefix("a=1", "a=2")
}

func TestElectionWaitsForASilentFailedLeader(t *testing.T) {
	r := newObjectionRig(t)
	r.start(2)
	r.pass(2 * sweepInterval)
	r.hosts[1].isolated = true // it does not learn of the epoch that is surveyed
	r.listOffline(1)
	r.listWithdrawnFor(4 * restoreSession)
	r.expectLeader(meta.NoLeader)
	if len(r.electors[0].Blocked()) != 1 {
		t.Error("the election is not reported as blocked")
	}
	r.expectRecovery()
}

func TestObjectionOutlastsTheFailedLeader(t *testing.T) {
	r := newObjectionRig(t)
	r.start(2)
	r.listWithdrawnFor(2 * restoreSession)
	r.cut(1)
	r.listWithdrawnFor(4 * restoreSession)
	r.expectLeader(meta.NoLeader)
	if p := r.partition(); !slices.Equal(p.ELR, []int32{1}) {
		t.Errorf("the eligible replicas are %v", p.ELR)
	}
	r.start(1)
	r.expectRecovery()
}

// The time that the election has waited for the objection does not count against a restart.
func TestFailedLeaderMayRestart(t *testing.T) {
	r := newRestoreRig(t)
	r.elect(3) // broker 2 then runs the elections throughout
	r.produce(plain("a", "1"))
	snapshot := r.hosts[2].disk.Crash(1)
	r.produce(plain("a", "2"))
	r.cut(1, 2)
	r.hosts[3].health.Stalled, r.hosts[2].disk = true, snapshot
	r.pass(2 * sweepInterval)
	r.hosts[3].isolated = true // an objection would end the eligibility of broker 2
	r.listOffline(3)
	r.start(2)
	r.listWithdrawnFor(restoreSession)
	if len(r.electors[1].Blocked()) != 0 {
		t.Error("the election is reported as blocked before it is overdue")
	}
	r.listWithdrawnFor(3 * restoreSession)
	if len(r.electors[1].Blocked()) != 1 {
		t.Error("the election is not reported as blocked")
	}
	r.cut(3)
	r.listWithdrawnFor(restoreSession)
	r.expectLeader(meta.NoLeader)
	r.hosts[3].health = DiskHealth{}
	r.start(3)
	r.expectRecovery()
}

// The recovery of a disk closes its logs first.
func TestClosedLogStillObjects(t *testing.T) {
	r := newObjectionRig(t)
	r.listOffline(1)
	r.start(2)
	r.failToOpen(r.hosts[1], engine.ErrDiskOffline)
	r.failToOpen(r.hosts[1], engine.ErrDiskOffline)
	r.electUntil("a verdict", func(p *meta.Partition) bool { return hasLeader(p) || len(p.ELR) == 1 })
	r.expectLeader(meta.NoLeader)
}

func TestOnlyRefutedReplicasAreExcluded(t *testing.T) {
	failed := summaryOf(1, 9, 9, 0, 0)
	failed.Failed = true
	for name, c := range map[string]struct {
		elr  []int32
		logs []*LogSummary
		want string
	}{
		"both are short":               {[]int32{1, 2, 3}, []*LogSummary{summaryOf(2, 5, 5, 0, 0), summaryOf(3, 7, 7, 0, 0)}, "exclude [2 3]"},
		"one is not eligible":          {[]int32{1, 2}, []*LogSummary{summaryOf(2, 5, 5, 0, 0), summaryOf(3, 7, 7, 0, 0)}, "exclude [2]"},
		"an ineligible one has it all": {[]int32{1, 2}, []*LogSummary{summaryOf(2, 5, 5, 0, 0), summaryOf(3, 9, 9, 0, 0)}, "elect 3"},
		"that one has yet to respond":  {[]int32{1, 2}, []*LogSummary{summaryOf(2, 5, 5, 0, 0)}, "wait"},
	} {
		r := &rig{T: t, image: meta.NewImage()}
		r.commit(meta.FormatCluster{ClusterID: "c"})
		r.commit(meta.RaiseLevel{Level: meta.LevelMax})
		p := &meta.Partition{Leader: meta.NoLeader, Replicas: []int32{1, 2, 3}, ELR: c.elr}
		for _, id := range p.Replicas {
			p.Logs = append(p.Logs, meta.ReplicaLog{Made: true})
			r.commit(meta.StartBroker{ID: id})
		}
		got := "wait"
		if v, decided := (comparison{r.image, p, append(c.logs, failed)}).elect(waitForWitness); decided && v.Op == meta.VerdictElect {
			got = fmt.Sprint("elect ", v.Broker)
		} else if decided {
			got = fmt.Sprint("exclude ", v.Stale)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// A recovered log is listed for another moment, and its checkpoint does not show what is committed.
func TestElectionWaitsForARecoveredLog(t *testing.T) {
	r := newObjectionRig(t)
	r.cut(1)
	r.hosts[1].health = DiskHealth{}
	r.start(1)
	r.listOffline(1)
	r.start(2)
	end := r.now + 3*restoreSession
	r.electUntil("time to pass", func(*meta.Partition) bool { return r.now >= end })
	r.expectLeader(meta.NoLeader)
	r.expectRecovery()
}

func TestDeposedLeaderKeepsItsTailAcrossADiskRecovery(t *testing.T) {
	r := newCutRig(t, "2")
	old := r.leader()
	r.severed = between(1, 2, 3)
	r.settle()
	r.produceLeaderOnly("a", "acks=1")
	old.health.Stalled = true
	r.listWithdrawn("an eligible replica to lead", ledBy(2))
	r.turn()
	r.failToOpen(old, engine.ErrDiskOffline)
	old.health, old.isolated, r.severed = DiskHealth{}, false, nil
	r.commit(meta.ReportOfflineLogs{Broker: 1, BrokerEpoch: r.epochOf(1)})
	r.expect("a=1")
	r.expectSalvage("1: a=acks=1 accepted as unreplicated")
}
