package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ringlog/cluster"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

var copyOptions = RecoverOptions{Copy: true} // contacts no address

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// survivorDirectory returns node 1 of three voters at feature level 1. Its log of orders-0 is missing.
func survivorDirectory(t *testing.T) string {
	dir, image := t.TempDir(), meta.NewImage()
	apply := func(commands ...meta.Command) {
		for _, command := range commands {
			var err error
			image, _, _, err = meta.Apply(image, image.Index+1, command)
			mustSucceed(t, err)
		}
	}
	apply(meta.FormatCluster{ClusterID: "c"})
	for id := int32(1); id <= 3; id++ {
		directory := [16]byte{byte(id)}
		apply(meta.JoinCluster{ID: id, DirectoryID: directory, PeerAddress: "127.0.0.1:0", Voters: 3},
			meta.ChangeMember{ID: id, Incarnation: uint32(id - 1), Op: meta.MemberPromote}, meta.StartBroker{ID: id, DirectoryID: directory})
	}
	self, _ := image.Broker(1)
	apply(meta.CreateTopics{Topics: []meta.NewTopic{{Name: "orders", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{1, 2, 3}}}}},
		meta.ReportLogs{Broker: 1, BrokerEpoch: self.Epoch, Logs: []meta.LogReport{{Topic: meta.TopicID{1}, LogID: meta.LogID{1}}}})
	store, err := raftctl.Open(t.Context(), dir, raftctl.Options{NodeID: 1, ClusterID: "c", Join: &raftctl.Snapshot{ClusterID: "c", Term: 4, Image: meta.AppendImage(nil, image)}})
	mustSucceed(t, err)
	mustSucceed(t, store.Close())
	mustSucceed(t, identity{clusterID: "c", nodeID: 1, directoryID: [16]byte{1}, formatted: true}.write(dir))
	return dir
}

const killAfterVariable = "RECOVER_TEST_KILL_AFTER"

// recoverUntilKilled runs in a child process. argument is the number of steps to complete, a colon and the directory.
func recoverUntilKilled(t *testing.T, argument string) {
	number, dir, _ := strings.Cut(argument, ":")
	count, err := strconv.Atoi(number)
	mustSucceed(t, err)
	_, err = lockSurvivor(dir, false)
	mustSucceed(t, err)
	plan, err := planRecovery(t.Context(), dir, copyOptions)
	mustSucceed(t, err)
	for _, step := range plan.steps()[:count] {
		mustSucceed(t, step())
	}
	self, err := os.FindProcess(os.Getpid())
	mustSucceed(t, err)
	mustSucceed(t, self.Kill())
	select {}
}

func TestRecoverSurvivesAKillAtEachStep(t *testing.T) {
	if argument := os.Getenv(killAfterVariable); argument != "" {
		recoverUntilKilled(t, argument)
	}
	plan, err := planRecovery(t.Context(), survivorDirectory(t), copyOptions)
	mustSucceed(t, err)
	steps := len(plan.steps())
	for count := range steps + 1 {
		dir := survivorDirectory(t)
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), fmt.Sprintf("%s=%d:%s", killAfterVariable, count, dir))
		if output, err := child.CombinedOutput(); err == nil || err.Error() != "signal: killed" {
			t.Fatalf("after %d steps: %v\n%s", count, err, output)
		}
		recovered := expectConsistent(t, dir, plan.survivor.Image)
		if !recovered { // a kill inside a step leaves a torn file
			for _, name := range []string{"metadata.db.before-recovery", "metadata.db.new", nodedir.Properties + ".new"} {
				mustSucceed(t, os.WriteFile(filepath.Join(dir, name), []byte("torn"), 0o600))
			}
		}
		if _, err := RecoverCluster(t.Context(), dir, copyOptions); recovered != (count == steps) || err != nil && !recovered || recovered && !errors.Is(err, meta.ErrRecoveredAlready) {
			t.Fatalf("second run after %d steps, recovered %v: %v", count, recovered, err)
		}
		old, err := raftctl.Inspect(raftctl.Path(dir) + ".before-recovery")
		if mustSucceed(t, err); !expectConsistent(t, dir, plan.survivor.Image) || old.Image.Index != plan.survivor.Image.Index {
			t.Fatalf("after %d steps and a second run, the node is not recovered or the old metadata is lost", count)
		}
	}
}

// expectConsistent checks that dir has either the original metadata or a complete recovery, and reports which.
func expectConsistent(t *testing.T, dir string, original *meta.Image) (recovered bool) {
	t.Helper()
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	mustSucceed(t, err)
	if stored.Image.Index == original.Index && len(stored.Voters) == 3 {
		return false
	}
	properties, err := nodedir.ReadSmall(filepath.Join(dir, nodedir.Properties))
	mustSucceed(t, err)
	if len(stored.Voters) != 1 || stored.Term <= 4 || stored.Image.Level() != meta.LevelRecovery || stored.Image.Generation() == original.Generation() ||
		!strings.Contains(properties, "format.version=2\n") {
		t.Fatalf("%+v\n%s", stored, properties)
	}
	return true
}

func TestRecoverDryRunChangesNothing(t *testing.T) {
	dir := survivorDirectory(t)
	report, err := RecoverCluster(t.Context(), dir, RecoverOptions{DryRun: true, Copy: true})
	mustSucceed(t, err)
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	mustSucceed(t, err)
	want := RecoveredPartition{Topic: "orders", State: meta.SurvivorLogMissing, NeedsUncleanElection: true}
	if files, _ := os.ReadDir(dir); len(files) != 2 || report.LastTerm != 4 || report.LastIndex != stored.Image.Index || report.Partitions[0] != want {
		t.Fatalf("%+v, files %v", report, files)
	}
}

// No node can listen on port 0, where the survivor's metadata has the other voters.
func TestRecoverWithSilentVotersNeedsConfirmation(t *testing.T) {
	dir, declined := survivorDirectory(t), errors.New("declined")
	for want, options := range map[error]RecoverOptions{ErrSilentVoters: {}, declined: {Confirm: func(RecoverReport) error { return declined }}} {
		if _, err := RecoverCluster(t.Context(), dir, options); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	var named []int32
	_, err := RecoverCluster(t.Context(), dir, RecoverOptions{Confirm: func(report RecoverReport) error {
		for _, voter := range report.SilentVoters {
			named = append(named, voter.NodeID)
		}
		return nil
	}})
	if err != nil || !slices.Equal(named, []int32{2, 3}) {
		t.Errorf("after the voters %v were confirmed: %v", named, err)
	}
}

func TestRecoverMarksTheGenerationOfACopy(t *testing.T) {
	dir := survivorDirectory(t)
	_, err := RecoverCluster(t.Context(), dir, copyOptions)
	mustSucceed(t, err)
	stored, err := raftctl.Inspect(raftctl.Path(dir))
	if mustSucceed(t, err); !meta.IsCopyGeneration(stored.Image.Generation()) {
		t.Errorf("generation %x", stored.Image.Generation())
	}
}

func TestRecoverRejectsOtherDirectories(t *testing.T) {
	empty, standalone := t.TempDir(), t.TempDir()
	expect := func(dir string, want error) {
		t.Helper()
		if _, err := RecoverCluster(t.Context(), dir, copyOptions); !errors.Is(err, want) {
			t.Errorf("error %v, want %v", err, want)
		}
	}
	expect(empty, ErrNoData)
	expect(filepath.Join(empty, "absent"), ErrNoData)
	if files, _ := os.ReadDir(empty); len(files) > 0 {
		t.Errorf("created %v", files)
	}
	s, err := Start(t.Context(), testConfig(t, standalone))
	mustSucceed(t, err)
	expect(standalone, ErrLocked)
	mustSucceed(t, s.Shutdown(t.Context()))
	expect(standalone, meta.ErrNotClustered)
	if _, err := JoinRecoveredCluster(standalone); !errors.Is(err, meta.ErrNotClustered) {
		t.Errorf("join of a standalone broker: %v", err)
	}
	if foreign := survivorDirectory(t); os.Chown(filepath.Join(foreign, nodedir.Properties), os.Geteuid()+1, -1) == nil { // needs root
		expect(foreign, fs.ErrPermission)
	}
}

func TestRecoverRefusesWhileAQuorumIsPossible(t *testing.T) {
	voter := func(id int32, identified bool) cluster.Responder {
		return cluster.Responder{Member: meta.Member{ID: id, Voter: true}, Identified: identified}
	}
	three, five := []int32{1, 2, 3}, []int32{1, 2, 3, 4, 5}
	for name, c := range map[string]struct {
		voters     []int32
		responders []cluster.Responder
		refused    bool
	}{
		"nobody responds":             {three, nil, false},
		"one other of three":          {three, []cluster.Responder{voter(2, true)}, true},
		"an unidentified port":        {three, []cluster.Responder{voter(2, false)}, true},
		"a learner":                   {three, []cluster.Responder{{Member: meta.Member{ID: 4}, Identified: true}}, false},
		"one other of five":           {five, []cluster.Responder{voter(2, true)}, false},
		"two others of five":          {five, []cluster.Responder{voter(2, true), voter(5, true)}, true},
		"the survivor is a learner":   {[]int32{2, 3, 4}, []cluster.Responder{voter(2, true)}, false},
		"the survivor is sole voter":  {[]int32{1}, nil, true},
		"the original of a copy runs": {five, []cluster.Responder{voter(1, true)}, true},
		"the survivor's own proxy":    {three, []cluster.Responder{voter(1, false)}, false},
	} {
		plan := recoveryPlan{identity: identity{nodeID: 1}, report: RecoverReport{Voters: c.voters}}
		if plan.judge(c.responders); errors.Is(plan.refusal, ErrQuorumIntact) != c.refused {
			t.Errorf("%s: %v", name, plan.refusal)
		}
	}
}

func TestRecoverAndJoinExcludeEachOther(t *testing.T) {
	dir := survivorDirectory(t)
	marked := func() bool { _, err := os.Stat(filepath.Join(dir, nodedir.Rejoin)); return err == nil }
	if _, err := JoinRecoveredCluster(dir); err != nil || !marked() {
		t.Fatalf("join: %v", err)
	}
	if _, err := RecoverCluster(t.Context(), dir, copyOptions); err != nil || marked() {
		t.Fatalf("recovery after a join: %v, marked %v", err, marked())
	}
	if _, err := JoinRecoveredCluster(dir); !errors.Is(err, ErrQuorumIntact) || marked() {
		t.Fatalf("join of the only voter: %v", err)
	}
}
