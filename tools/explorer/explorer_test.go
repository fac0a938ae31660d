package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) { ringlogtest.Main(m) }

func execute(t *testing.T, plan Plan) (findings []finding, report string) {
	dir := filepath.Join(ringlogtest.KeptOnFailure(t), "history")
	findings = Execute(t.Context(), plan, Binaries{Current: ringlogtest.Binary(t)}, dir)
	trace, _ := os.ReadFile(filepath.Join(dir, "trace.txt"))
	return findings, fmt.Sprintf("%v\n%v\n%s", findings, plan, trace)
}

// `make explore` runs many more.
func TestFixedSeeds(t *testing.T) {
	for _, seed := range testenv.Volume([]uint64{5}, []uint64{5, 232, 924}) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			findings, report := execute(t, Generate(seed, false))
			if len(findings) > 0 {
				t.Error(report)
			}
		})
	}
}

// The search for marks must tell real files with and without a record apart: it decides what is excused.
func TestCopiesOnRealDisks(t *testing.T) {
	t.Parallel()
	r := &run{ctx: t.Context(), binaries: Binaries{Current: ringlogtest.Binary(t)}, dir: filepath.Join(t.TempDir(), "history"), ledger: newLedger(), unread: map[partition]int64{}}
	one, write := []int32{1}, step{Action: Write, What: acksAll}
	r.plan = Plan{Deployment: deployment{Brokers: 1, Disks: 1, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 1, Factor: 1}}}
	r.plan.Steps = []step{{Action: CreateTopic, Topic: "topic1"}, write, {Action: Snapshot, Nodes: one, What: "old"}, write, {Action: Deny, What: "deny1"},
		{Action: Restore, Nodes: one, What: "old"}}
	if err := r.execute(); err != nil || len(r.findings) > 0 {
		t.Fatal(err, r.findings)
	}
	for m, e := range r.ledger.entries {
		if want := m > recordsPerWrite; e.acknowledged && e.excused != want {
			t.Errorf("entry %d, %+v: want excused=%t", m, e, want)
		}
		r.ledger.entries[m].excused = false
	}
	acknowledged := slices.ContainsFunc(r.ledger.entries[1+recordsPerWrite:], func(e entry) bool { return e.acknowledged })
	if findings := r.ledger.judge(ending{stored: r.copies(r.nodes)}); acknowledged == (len(findings) == 0) {
		t.Errorf("without the excuses: %v", findings)
	}
}

// ledgerOf runs a plan that must have no findings.
func ledgerOf(t *testing.T, plan Plan) *ledger {
	r := &run{ctx: t.Context(), plan: plan, binaries: Binaries{Current: ringlogtest.Binary(t)}, dir: filepath.Join(ringlogtest.KeptOnFailure(t), "history"),
		ledger: newLedger(), unread: map[partition]int64{}}
	if err := r.execute(); err != nil || len(r.findings) > 0 {
		t.Fatal(err, r.findings)
	}
	return r.ledger
}

// A history without findings proves nothing if its clients did no work.
func TestQueueAndMirrorDoTheirWork(t *testing.T) {
	t.Parallel()
	l := ledgerOf(t, Plan{Deployment: deployment{Brokers: 1, Disks: 1, Shards: 1},
		Topics: []Topic{{Name: "topic1", Partitions: 1, Factor: 1}, {Name: "topic2", Partitions: 1, Factor: 1, Mirrored: true}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: WriteSource, Topic: "topic2"}, {Action: Mirror, Topic: "topic2"},
			{Action: Write, What: aborted}, {Action: Write, What: transaction}, {Action: TakeJobs, Pick: 1}}})
	for m, e := range l.entries {
		if e.topic == "topic1" && e.committed != e.accepted || e.atSource && l.promoted("topic2") && !e.acknowledged {
			t.Errorf("entry %d: %+v", m, e)
		}
	}
}

func TestRecoveredNodeJoinsAMajorityFromBeforeTheRecovery(t *testing.T) {
	t.Parallel()
	all, majority, write := []int32{1, 2, 3}, []int32{2, 3}, step{Action: Write, What: acksAll}
	ledgerOf(t, Plan{Deployment: deployment{Brokers: 3, Disks: 1, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 3, Factor: 3}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, write, {Action: Snapshot, Nodes: majority, What: "old"}, write,
			{Action: Stop, Nodes: all}, {Action: Recover}, {Action: Start, Nodes: all}, {Action: Settle}, write,
			{Action: Stop, Nodes: all}, {Action: Restore, Nodes: majority, What: "old"}, {Action: Start, Nodes: majority}, {Action: Settle}, write}})
}

func TestStandaloneBrokerRunsWithoutPeers(t *testing.T) {
	t.Parallel()
	plan := Generate(40055, false)
	if !plan.Deployment.Standalone || Generate(34670, false).Deployment.Standalone {
		t.Fatal("want both a standalone broker and a cluster of one among the seeds")
	}
	r := &run{ctx: t.Context(), plan: plan, binaries: Binaries{Current: ringlogtest.Binary(t)}, dir: filepath.Join(ringlogtest.KeptOnFailure(t), "history"),
		ledger: newLedger(), unread: map[partition]int64{}}
	if err := r.execute(); err != nil || len(r.findings) > 0 || slices.Contains(r.nodes[0].argv, "--peers") {
		t.Fatal(err, r.findings, r.nodes[0].argv)
	}
}

// The recovered node is the only voter of its generation, so both sides have a quorum.
func TestSplitClusterIsReportedAndJoinedAgain(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	majority, write := []int32{1, 2}, step{Action: Write, What: acksAll}
	ledgerOf(t, Plan{Deployment: deployment{Brokers: 3, Disks: 1, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 3, Factor: 3}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, write, {Action: Snapshot, Nodes: majority, What: "old"}, write,
			{Action: Kill, Nodes: majority}, {Action: Recover}, {Action: Restore, Nodes: majority, What: "old"}, {Action: Start, Nodes: majority}, {Action: Settle}, write}})
}

// The remedy that a node names for its corrupt metadata must keep the logs that only it has.
func TestCorruptMetadataCostsNoLog(t *testing.T) {
	t.Parallel()
	two := []int32{2}
	l := ledgerOf(t, Plan{Deployment: deployment{Brokers: 3, Disks: 1, Shards: 1}, Topics: []Topic{{Name: "topic1", Partitions: 3, Factor: 1}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: Settle}, {Action: Write, What: acksAll}, {Action: Kill, Nodes: two}, {Action: Flip, What: metadataFile, Nodes: two}}})
	if i := slices.IndexFunc(l.entries, func(e entry) bool { return e.topic == "topic1" && e.excused }); i >= 0 {
		t.Errorf("the operator destroyed %+v", l.entries[i])
	}
}
