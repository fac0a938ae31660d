package releasetest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	levelFloor = int16(meta.LevelFloor)
	levelMax   = int16(meta.LevelMax)
)

var small = []string{"ringlog.journal.bytes=4MiB", "transaction.state.log.num.partitions=3"}

// upgrade is the step from a release to this tree.
type upgrade struct {
	release      string
	level        int16  // the release's highest
	old, current string // the binaries
}

// raisesLevel reports whether there is anything to finalize.
func (u upgrade) raisesLevel() bool { return u.level < levelMax }

// forEachUpgrade runs the test for each release that can be in a cluster with this tree.
func forEachUpgrade(t *testing.T, test func(*testing.T, upgrade)) { upgradeUpTo(t, levelMax, test) }

// forEachLowerLevel leaves out the releases that have this tree's feature level.
func forEachLowerLevel(t *testing.T, test func(*testing.T, upgrade)) {
	upgradeUpTo(t, levelMax-1, test)
}

func upgradeUpTo(t *testing.T, level int16, test func(*testing.T, upgrade)) {
	t.Parallel()
	for _, release := range releases[slices.Index(releases, oldestPeer):] {
		if levels[release] > level {
			break
		}
		t.Run(release, func(t *testing.T) {
			test(t, upgrade{release, levels[release], releasedBinary(t, release), ringlogtest.Binary(t)})
		})
	}
}

// rollingUpgrade changes the binaries of a cluster under a checked load.
type rollingUpgrade struct {
	*drill.Run
	operator
	archived []string
}

func (u *rollingUpgrade) restart(node *devcluster.Node, binary string) {
	u.Log(fmt.Sprintf("node %d: restarting with %s", node.ID, binary))
	must(u.t, node.Stop())
	node.Argv[0] = binary
	must(u.t, node.Start(u.t.Context()))
	must(u.t, u.Settle())
}

func (u *rollingUpgrade) controller() *devcluster.Node {
	node, err := u.Find(drill.Controller, 0)
	must(u.t, err)
	return node
}

// roll restarts each node with the binary. The controller runs the other version after the first restart, and this
// one after the second. The first node to restart is not node 1, which does the work that needs just one broker.
func (u *rollingUpgrade) roll(from, to string, afterFirst func(restarted *devcluster.Node)) {
	for step, controllerRuns := range []string{from, to, to} {
		controller := u.controller()
		remaining := slices.DeleteFunc(slices.Clone(u.Nodes), func(n *devcluster.Node) bool { return n.Argv[0] == to })
		slices.Reverse(remaining)
		node := remaining[max(0, slices.IndexFunc(remaining, func(n *devcluster.Node) bool { return (n == controller) == (step == 1) }))]
		u.restart(node, to)
		for tries := 0; u.controller().Argv[0] != controllerRuns; tries++ { // the other two nodes run the wanted version
			if tries == 10 {
				u.t.Fatalf("no node with %s becomes the controller", controllerRuns)
			}
			u.restart(u.controller(), u.controller().Argv[0])
		}
		if u.work(node); step == 0 {
			afterFirst(node)
		}
	}
}

// work commits a transaction, creates a topic through the node and uploads a segment.
func (u *rollingUpgrade) work(node *devcluster.Node) {
	must(u.t, u.AwaitTransaction())
	name := fmt.Sprint("step-", len(u.archived))
	o := operate(u.t, node.Argv[0], node)
	o.client("", "topic create --replication-factor 3 "+name)
	o.client(name+"\n", "produce archive")
	u.archived = append(u.archived, name)
	awaitRemoteOnly(u.t, u.Admin, int64(len(u.archived)))
}

func TestRollingUpgradeRollbackAndFinalization(t *testing.T) { forEachUpgrade(t, testRollingUpgrade) }

func testRollingUpgrade(t *testing.T, from upgrade) {
	old, current := from.old, from.current
	dir, basePort := ringlogtest.KeptOnFailure(t), ringlogtest.ClusterPorts(t)
	installed := filepath.Join(dir, "ringlog") // starts the nodes, and reads their files at the end
	must(t, os.Symlink(old, installed))
	settings := slices.Concat(small, tiering(filepath.Join(dir, "remote")), mixedSettings(basePort))
	peers := newMixedCluster(t, from, basePort)
	options := drill.Options{Partitions: 3, Transactions: true, Interval: testenv.Volume(300*time.Millisecond, 100*time.Millisecond),
		Log:     func(event string) { t.Log(event) },
		Cluster: devcluster.Options{Binary: installed, Dir: dir, Nodes: 3, BasePort: basePort, Settings: settings}}
	report, err := drill.Execute(t.Context(), options, func(_ context.Context, r *drill.Run) error {
		for _, node := range r.Nodes {
			node.Argv[0] = old
		}
		mixed := func(restarted *devcluster.Node) { peers.callPeers(r, restarted) }
		u := &rollingUpgrade{Run: r, operator: operate(t, current, r.Nodes[0])}
		// Retention by age pauses on a leader that is the only upgraded node. Retention by size continues.
		u.client("", createArchive+" -c local.retention.bytes=0")
		u.expectLevel(from.level, false)
		u.roll(old, current, mixed)
		u.expectLevel(from.level, from.raisesLevel())
		if testenv.Soak() {
			u.roll(current, old, mixed)
			for _, node := range r.Nodes {
				u.restart(node, current)
			}
		}
		u.finalize()
		u.expectLevel(levelMax, false)
		u.work(r.Nodes[0])
		u.awaitOutput("consume archive --until end", true, strings.Join(u.archived, "\n"))
		last := r.Nodes[2]
		must(t, last.Stop())
		if from.raisesLevel() {
			from.expectRefusedDirectory(t, last.Argv[1:], last.DataDir)
		} else {
			last.Argv[0] = old // a rollback stays possible
		}
		return errors.Join(last.Start(t.Context()), r.AwaitWrites(), os.Remove(installed), os.Symlink(current, installed))
	})
	expectUnharmedLoad(t, report, err)
}

func expectUnharmedLoad(t *testing.T, report drill.Report, err error) {
	t.Helper()
	must(t, err)
	t.Logf("%+v", report)
	if report.Violated() || report.Failed > 0 || report.Transactions == 0 {
		t.Error("a produce failed or a guarantee was broken")
	}
}

// layOut returns one node for each binary. The first three are founders, and the others join as learners.
func layOut(t *testing.T, binaries ...string) *devcluster.Cluster {
	cluster, err := devcluster.New(devcluster.Options{Dir: ringlogtest.KeptOnFailure(t), Nodes: len(binaries), BasePort: ringlogtest.ClusterPorts(t), Settings: small})
	must(t, err)
	t.Cleanup(cluster.Kill)
	for i, node := range cluster.Nodes {
		node.Argv = append(node.Argv, "--peers", founders(cluster))
		node.Argv[0] = binaries[i]
	}
	return cluster
}

// founders returns the peer addresses of the first three nodes.
func founders(cluster *devcluster.Cluster) string {
	var peers []string
	for _, node := range cluster.Nodes[:min(3, len(cluster.Nodes))] {
		peers = append(peers, node.Peer)
	}
	return strings.Join(peers, ",")
}

func replace(t *testing.T, node *devcluster.Node, binary string) {
	must(t, node.Stop())
	node.Argv[0] = binary
	must(t, node.Start(t.Context()))
}

func TestFinalizationWaitsForEveryMember(t *testing.T) { forEachLowerLevel(t, testFinalization) }

func testFinalization(t *testing.T, u upgrade) {
	old, current := u.old, u.current
	cluster := layOut(t, current, current, old, old)
	voter, learner := cluster.Nodes[2], cluster.Nodes[3]
	learner.Argv = append(learner.Argv, "--set", "process.roles=broker")
	must(t, (&devcluster.Cluster{Nodes: cluster.Nodes[:3]}).Start(t.Context()))
	must(t, learner.Start(t.Context()))
	o := operate(t, current, voter)
	if status := o.expectLevel(u.level, true); status.Brokers[0].SupportedLevel != levelMax || status.Brokers[0].Version == "" || status.Brokers[3].SupportedLevel != u.level || status.Brokers[3].Quorum != "observer" {
		t.Errorf("node 1: %+v, node 4: %+v", status.Brokers[0], status.Brokers[3])
	}
	o.awaitOutput("cluster status", true, "is pending")

	const finalize = "cluster upgrade finalize"
	older := fmt.Sprintf("runs an older version (feature level %d);", u.level)
	o.awaitOutput(finalize, false, ": node 3 "+older+" node 4 "+older)
	must(t, learner.Stop())
	o.awaitOutput(finalize+" --dry-run", false, ": node 3 "+older+" node 4 is unreachable at "+learner.Peer)
	replace(t, voter, current)
	o.awaitOutput(finalize, false, ": node 4 is unreachable")
	replace(t, learner, current)
	o.awaitOutput(finalize+" --dry-run", true, "nothing was changed")
	o.expectLevel(u.level, true)

	o.finalize()
	o.awaitOutput(finalize, true, "already at feature level")
	o.awaitOutput("cluster voters add 4 99", false, "nodes [4] have process.roles=broker") // recorded without a restart
	for _, node := range []*devcluster.Node{voter, learner} {
		await(t, "the new level on disk", func(context.Context) error {
			if !strings.Contains(node.LogTail(1000), "feature level raised") {
				return errors.New("it is not logged")
			}
			return nil
		})
	}
	learner.Kill()
	u.expectRefusedDirectory(t, learner.Argv[1:], learner.DataDir)
	must(t, voter.Stop())
	if mark, err := os.ReadFile(filepath.Join(voter.DataDir, "ringlog.history")); err != nil || strings.HasPrefix(string(mark), "0 0\n") {
		t.Errorf("after finalization the disk names no metadata history: %q, %v", mark, err)
	}
	u.expectRefusedDirectory(t, voter.Argv[1:], voter.DataDir)
	for _, id := range []string{"3", "5"} { // to replace a member, and to join
		u.expectRefusedJoin(t, slices.Concat([]string{old}, voter.Argv[1:], []string{"--node-id", id, "--data-dir", t.TempDir()}))
	}
	must(t, cluster.Start(t.Context())) // a replaced node would exit
	if status := o.expectLevel(levelMax, false); len(status.Brokers) != 4 {
		t.Errorf("%d brokers", len(status.Brokers))
	}
}

func TestReleaseRefusesANewControllersDirectory(t *testing.T) {
	forEachLowerLevel(t, testControllersDirectory)
}

func testControllersDirectory(t *testing.T, u upgrade) {
	cluster, err := devcluster.New(devcluster.Options{Binary: u.current, Dir: ringlogtest.KeptOnFailure(t), Nodes: 1, Controllers: 1, BasePort: ringlogtest.ClusterPorts(t)})
	must(t, err)
	t.Cleanup(cluster.Kill)
	controller := cluster.Controllers[0]
	must(t, controller.Start(t.Context()))
	controller.Kill()
	u.expectRefusedDirectory(t, controller.Argv[1:], controller.DataDir)
}

func (u upgrade) expectRefusedDirectory(t *testing.T, arguments []string, dir string) {
	t.Helper()
	before, want := fingerprint(t, dir), fmt.Sprintf("this version reads up to %d; upgrade this broker", u.level)
	if _, err := attempt(t, "", append([]string{u.old}, arguments...)...); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the release on a finalized directory: %v", err)
	}
	if after := fingerprint(t, dir); !maps.Equal(before, after) {
		t.Errorf("the directory changed from\n%v to\n%v", before, after)
	}
}

// fingerprint hashes every file, apart from the process id in the lock file.
func fingerprint(t *testing.T, dir string) map[string]string {
	hashes := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if hashes[path] = ""; err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if entry.Name() == "ringlog.lock" {
			data = data[slices.Index(data, '\n'):]
		}
		hashes[path] = fmt.Sprintf("%.8x", sha256.Sum256(data))
		return err
	}))
	return hashes
}

func (u upgrade) expectRefusedJoin(t *testing.T, argv []string) {
	t.Helper()
	await(t, "the rejection of an old node", func(context.Context) error { // on a busy machine it can time out unanswered
		_, err := attempt(t, "", append(argv, "--set", "initial.broker.registration.timeout.ms=500")...)
		if err != nil && strings.Contains(err.Error(), fmt.Sprintf("supports feature level %d, but the cluster was finalized at level", u.level)) {
			return nil
		}
		return fmt.Errorf("it ended with %v", err)
	})
}

func TestNewNodesBesideAnOldFounderRollBack(t *testing.T) { forEachUpgrade(t, testOldFounder) }

// Nodes that this tree has created, as a founder and by joining, keep to the level of the oldest founder.
func testOldFounder(t *testing.T, u upgrade) {
	cluster := layOut(t, u.old, u.current, u.current, u.current)
	founder, joiner := cluster.Nodes[1], cluster.Nodes[3]
	joiner.Argv = append(joiner.Argv, "--data-dir", twoDisks(joiner.DataDir))
	must(t, (&devcluster.Cluster{Nodes: cluster.Nodes[:3]}).Start(t.Context()))
	must(t, joiner.Start(t.Context()))
	o := operate(t, u.current, cluster.Nodes[0])
	o.expectLevel(u.level, u.raisesLevel())
	o.client("", "topic create orders --replication-factor 4")
	o.client("kept\n", "produce orders")
	replace(t, founder, u.old)
	replace(t, joiner, u.old)
	must(t, cluster.AwaitInSync(t.Context()))
	o.expectLevel(u.level, u.raisesLevel())
}

func TestNewInstallationsNeedNoFinalization(t *testing.T) {
	t.Parallel()
	operate(t, ringlogtest.Binary(t), ringlogtest.StartCluster(t, 3, small...).Nodes[2]).expectLevel(levelMax, false)
	standalone := installAt(t, ringlogtest.Binary(t), "")
	standalone.Restart()
	standalone.expectLevel(levelMax, false)
}

func TestStandaloneBrokerShowsPendingFinalization(t *testing.T) {
	t.Parallel()
	in := installAt(t, ringlogtest.Binary(t), "")
	extract(t, baseline(firstClustered, "stopped.tar.gz"), in.DataDirectory)
	in.Restart()
	in.awaitOutput("cluster status --json", true, `"upgrade-pending"`)
	in.expectLevel(levelFloor, true)
	in.finalize()
	in.expectLevel(levelMax, false)
	awaitCommand(t, "the end of the warning", func() error {
		if status := in.client("", "cluster status --json"); strings.Contains(status, "upgrade-pending") {
			return errors.New(status)
		}
		return nil
	})
}

func TestClusterOfOneShowsPendingFinalization(t *testing.T) {
	t.Parallel()
	cluster := layOut(t, ringlogtest.Binary(t))
	extract(t, baseline(firstClustered, "stopped.tar.gz"), cluster.Nodes[0].DataDir)
	must(t, cluster.Start(t.Context()))
	o := operate(t, ringlogtest.Binary(t), cluster.Nodes[0])
	o.expectLevel(levelFloor, true)
	o.finalize()
	o.expectLevel(levelMax, false)
}
