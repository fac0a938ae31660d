package releasetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// belowFloor are the releases that have clusters, and whose data startup raises.
var belowFloor = []string{firstClustered, firstWithQueues, firstAtLevel3}

// forEachOldCluster runs the test on each cluster fixture below the floor. The quick tier uses only the named one.
func forEachOldCluster(t *testing.T, quickName, quickRelease string, test func(*testing.T, clusterFixture, string)) {
	t.Parallel()
	for _, f := range clusterFixtures {
		for _, release := range belowFloor {
			if !testenv.Soak() && (f.name != quickName || release != quickRelease) {
				continue
			}
			t.Run(f.name+"/"+release, func(t *testing.T) {
				f.reserve(t)
				test(t, f, release)
			})
		}
	}
}

// allNodes returns the brokers and then the dedicated controllers.
func allNodes(c *devcluster.Cluster) []*devcluster.Node { return slices.Concat(c.Nodes, c.Controllers) }

// startWith starts every node with the binary.
func (c storedCluster) startWith(binary string) {
	for _, node := range allNodes(c.Cluster) {
		node.Argv[0] = binary
	}
	c.start()
}

// startWithout starts the other nodes and waits for leaders, because an election waits briefly for an absent replica.
func (c storedCluster) startWithout(absent *devcluster.Node) {
	others := slices.DeleteFunc(allNodes(c.Cluster), func(n *devcluster.Node) bool { return n == absent })
	must(c.t, (&devcluster.Cluster{Nodes: others}).Start(c.t.Context()))
	await(c.t, "a leader for each partition", func(ctx context.Context) error {
		topics, err := c.admin.ListTopicsWithInternal(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || p.Leader == absent.ID || len(p.ISR) < len(p.Replicas)-1 {
				err = fmt.Errorf("a partition is at %+v", p)
			}
		})
		return err
	})
}

// expectWhole checks the level and the contents. It starts the mirror's source, without which status fails.
func (c storedCluster) expectWhole(listing string, level int16) {
	c.t.Helper()
	expectContents(c.t, listing, c.contents())
	if c.extended && !c.source.Running() {
		c.source.Restart()
	}
	c.expectLevel(level, true)
}

// expectOwnCopies makes the node the leader of every partition of orders, and expects the same records from it.
func (c storedCluster) expectOwnCopies(node *devcluster.Node) {
	c.t.Helper()
	want := c.records("orders")
	replicas := []int32{node.ID}
	for _, other := range c.Nodes {
		if other != node {
			replicas = append(replicas, other.ID)
		}
	}
	moves, err := c.admin.AlterPartitionAssignments(c.t.Context(), kadm.AlterPartitionAssignmentsReq{"orders": {0: replicas, 1: replicas, 2: replicas}})
	must(c.t, errors.Join(err, moves.Error()))
	await(c.t, "the election", func(ctx context.Context) error {
		topics, err := c.admin.ListTopics(ctx, "orders")
		partitions := topics["orders"].Partitions.Sorted()
		if err == nil && len(partitions) == 3 && !slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return p.Leader != node.ID }) {
			return nil
		}
		_, failed := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, topics.TopicsSet())
		return errors.Join(err, failed, fmt.Errorf("the partitions are %+v", partitions))
	})
	got := c.records("orders")
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Errorf("node %d serves other records (-want +got):\n%s", node.ID, diff)
	}
}

var formatVersion = regexp.MustCompile(`(?m)^format\.version=(\d+)$`)

// firstDisk returns the directory that holds a node's metadata.
func firstDisk(dataDir string) string { return strings.Split(dataDir, ",")[0] }

// recordedLevel returns the feature level that a node's directory demands of a release.
func recordedLevel(t *testing.T, dataDir string) int16 {
	properties, err := os.ReadFile(filepath.Join(firstDisk(dataDir), "ringlog.properties"))
	must(t, err)
	level, err := strconv.ParseInt(string(formatVersion.FindSubmatch(properties)[1]), 10, 16)
	must(t, err)
	return int16(level)
}

func TestOldClusterServesWithADeadMember(t *testing.T) {
	forEachOldCluster(t, "cluster-killed", firstClustered, func(t *testing.T, f clusterFixture, release string) {
		c, listing := f.unpack(t, release), f.listing(release)
		dead := c.Nodes[2]
		c.startWithout(dead)
		expectContents(t, listing, c.contents())
		c.client("", "topic create later --replication-factor 2")
		c.client("written\n", "produce later")
		for _, node := range c.Nodes[:2] {
			if level := recordedLevel(t, node.DataDir); level != levelFloor {
				t.Errorf("node %d serves at level %d", node.ID, level)
			}
		}

		c.start()
		c.expectWhole(listing, levelFloor)
		c.awaitOutput("consume later --until end", true, "written\n")
		c.expectOwnCopies(dead)
	})
}

// putBack replaces the directories of stopped nodes with those in the archive.
func (c storedCluster) putBack(archive string, nodes ...*devcluster.Node) {
	backup := c.t.TempDir()
	extract(c.t, archive, backup)
	for _, node := range nodes {
		name := fmt.Sprint("node-", node.ID)
		must(c.t, os.RemoveAll(filepath.Join(c.dir, name)))
		must(c.t, os.Rename(filepath.Join(backup, name), filepath.Join(c.dir, name)))
	}
}

func TestBackupFromBelowTheFloorOpens(t *testing.T) {
	testenv.SoakOnly(t)
	forEachOldCluster(t, "cluster-stopped", firstClustered, func(t *testing.T, f clusterFixture, release string) {
		c, listing := f.unpack(t, release), f.listing(release)
		c.start()
		c.client("", "topic create later --replication-factor 3")
		c.client("written\n", "produce later")

		t.Log("restoring one node")
		restored := c.Nodes[2]
		must(t, restored.Stop())
		c.putBack(f.archive(release), restored)
		c.start()
		c.expectWhole(listing, levelFloor)
		c.awaitOutput("consume later --until end", true, "written\n")
		c.expectOwnCopies(restored)

		t.Log("restoring all nodes")
		must(t, c.Stop())
		c.putBack(f.archive(release), allNodes(c.Cluster)...)
		c.start()
		c.awaitOutput("tier take", true, "") // the remote store is newer than the backup
		c.expectWhole(listing, levelFloor)
	})
}

// metadataStamps changes with each write to the metadata of the directories.
func metadataStamps(t *testing.T, dataDirs []string) (stamps string) {
	for _, dir := range dataDirs {
		info, err := os.Stat(filepath.Join(firstDisk(dir), "metadata.db"))
		must(t, err)
		stamps += fmt.Sprintln(info.Size(), info.ModTime())
	}
	return stamps
}

// killDuringRaise kills startups after more and more writes to the metadata. The last one is killed as soon as one
// directory records the floor.
func killDuringRaise(t *testing.T, launch, kill func(), dataDirs ...string) {
	raised := func() bool {
		return slices.ContainsFunc(dataDirs, func(dir string) bool { return recordedLevel(t, dir) >= levelFloor })
	}
	if raised() {
		t.Fatal("the data is not below the floor")
	}
	for writes := 1; !raised(); writes = testenv.Volume(4*writes, writes+1) {
		stamps, seen, deadline := metadataStamps(t, dataDirs), 0, time.Now().Add(devcluster.Timeout)
		launch()
		for seen < writes && !raised() {
			if time.Now().After(deadline) {
				t.Fatal("the startup does not raise the feature level")
			}
			<-time.After(200 * time.Microsecond)
			if now := metadataStamps(t, dataDirs); now != stamps {
				stamps = now
				seen++
			}
		}
		kill()
		t.Logf("killed after %d writes to the metadata", seen)
	}
}

func TestBrokerSurvivesKillsDuringTheRaise(t *testing.T) {
	t.Parallel()
	for _, release := range testenv.Volume([]string{firstWithQueues}, append([]string{releases[0]}, belowFloor...)) {
		for _, name := range testenv.Volume([]string{"killed"}, []string{"killed", "stopped"}) {
			t.Run(release+"/"+name, func(t *testing.T) {
				f := standaloneFixture{release: release, name: name}
				in, dir := f.install(t)
				extract(t, f.archive(), dir)
				killDuringRaise(t, in.Launch, in.Kill, in.DataDirectory)
				f.check(in)
				in.expectLevel(levelFloor, true)
			})
		}
	}
}

func TestClusterSurvivesKillsDuringTheRaise(t *testing.T) {
	testenv.SoakOnly(t)
	forEachOldCluster(t, "cluster-killed", firstWithQueues, func(t *testing.T, f clusterFixture, release string) {
		c := f.unpack(t, release)
		var dataDirs []string
		for _, node := range allNodes(c.Cluster) {
			dataDirs = append(dataDirs, node.DataDir)
		}
		launch := func() {
			for _, node := range allNodes(c.Cluster) {
				must(t, node.Launch())
			}
		}
		killDuringRaise(t, launch, c.Kill, dataDirs...)
		c.start()
		c.expectWhole(f.listing(release), levelFloor)
	})
}

// The oldest peer serves a fixture at the fixture's level. The dedicated controller, if there is one, is upgraded last.
func TestUnfinalizedClusterUpgradesAndRollsBackUnderLoad(t *testing.T) {
	testenv.SoakOnly(t)
	forEachOldCluster(t, "cluster-stopped", firstClustered, func(t *testing.T, f clusterFixture, release string) {
		old, current := releasedBinary(t, oldestPeer), ringlogtest.Binary(t)
		options := drill.Options{Partitions: 3, Transactions: true, Interval: testenv.Volume(300*time.Millisecond, 100*time.Millisecond),
			Log: func(event string) { t.Log(event) }, Cluster: f.options(t, release, old)}
		extract(t, f.archive(release), options.Cluster.Dir)
		report, err := drill.Execute(t.Context(), options, func(_ context.Context, r *drill.Run) error {
			u := &rollingUpgrade{Run: r, operator: operate(t, current, r.Nodes[0])}
			c := f.attach(t, release, r.Cluster, options.Cluster.Dir)
			listing := f.listing(release)
			if c.extended {
				listing = c.withInheritedQueueSettings(listing)
			}
			c.expectWhole(listing, levels[release])
			for i, node := range allNodes(r.Cluster) {
				u.restart(node, current)
				if i == 0 {
					u.expectLevel(levelFloor, true)
				}
			}
			c.expectWhole(listing, levelFloor)
			for _, node := range allNodes(r.Cluster) {
				u.restart(node, old)
			}
			c.expectWhole(listing, levelFloor)
			return r.AwaitTransaction()
		})
		expectUnharmedLoad(t, report, err)
	})
}

// withInheritedQueueSettings returns a copy of a listing that has the queue's current settings. A queue inherits the
// group settings that a drill gives its brokers.
func (c storedCluster) withInheritedQueueSettings(listing string) string {
	lines := slices.DeleteFunc(readBaseline(c.t, listing), func(line string) bool { return strings.HasPrefix(line, "config list group ") })
	path := filepath.Join(c.t.TempDir(), "listing.txt")
	writeBaseline(c.t, path, append(lines, c.queueSettings()...))
	return path
}

// expectRejectedStartup runs a stopped node with this tree's binary, which must exit with all the texts.
func expectRejectedStartup(t *testing.T, node *devcluster.Node, want ...string) {
	t.Helper()
	rejected := &devcluster.Node{ID: node.ID, Admin: node.Admin, Log: node.Log, Env: node.Env, Argv: append([]string{ringlogtest.Binary(t)}, node.Argv[1:]...)}
	defer rejected.Kill()
	err := rejected.Start(t.Context())
	if err == nil || rejected.Running() || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(err.Error(), text) }) {
		t.Fatalf("the startup of node %d returned %v, want an exit with %q", node.ID, err, want)
	}
}

// From level 3 on, brokers inherit the setting.
func TestUncleanElectionsOnAControllerStopTheRaise(t *testing.T) {
	t.Parallel()
	const release, setting = firstWithQueues, "unclean.leader.election.enable=true"
	f := clusterFixtures[1]
	f.reserve(t)
	c := f.unpack(t, release)
	controller := c.Controllers[0]
	without := slices.Clone(controller.Argv)
	controller.Argv = append(controller.Argv, "--set", setting)
	c.startWith(releasedBinary(t, oldestPeer))
	for _, node := range []*devcluster.Node{c.Nodes[2], controller} {
		must(t, node.Stop())
		expectRejectedStartup(t, node, fmt.Sprint(setting, " on node ", controller.ID))
		c.start()
	}
	c.expectWhole(f.listing(release), levels[release])

	must(t, controller.Stop())
	controller.Argv = without
	c.start()
	c.expectLevel(levelFloor, true)
}

// A rejoin installs the quorum's metadata, in which other nodes may have raised the level.
func TestUncleanElectionsOnAControllerStopItsRejoin(t *testing.T) {
	t.Parallel()
	const release, setting = firstWithQueues, "unclean.leader.election.enable=true"
	f := clusterFixtures[0]
	f.reserve(t)
	c := f.unpack(t, release)
	controller := c.Controllers[0]
	controller.Argv = append(controller.Argv, "--set", setting)
	c.run("", "cluster recover --join --data-dir "+controller.DataDir)
	expectRejectedStartup(t, controller, fmt.Sprint(setting, " on node ", controller.ID))
}

func TestNodeDoesNotStartAmongOlderPeers(t *testing.T) {
	t.Parallel()
	old, f := releasedBinary(t, firstWithOverlap), clusterFixtures[0]
	f.reserve(t)
	for _, release := range []string{firstClustered, firstWithOverlap} {
		t.Run(release, func(t *testing.T) {
			c := f.unpack(t, release)
			c.startWith(old)
			node := c.Nodes[2]
			// A dedicated controller is the only voter and seed, so it must find the brokers in its metadata.
			for _, upgraded := range append([]*devcluster.Node{node}, c.Controllers...) {
				must(t, upgraded.Stop())
				expectRejectedStartup(t, upgraded, "upgrade every node to 0.8.0 first")
				if level := recordedLevel(t, upgraded.DataDir); level != levels[release] {
					t.Errorf("the directory of node %d is at level %d, want %d", upgraded.ID, level, levels[release])
				}
				c.start()
			}
			expectContents(t, f.listing(release), c.contents())
			c.expectOwnCopies(node)
		})
	}
}

// The member's metadata has no revisions, so the snapshot may be from a history in which the topic was deleted before
// the member's last writes.
func TestMemberFromBelowTheFloorKeepsTheLogsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	f := clusterFixtures[1]
	f.reserve(t)
	c := f.unpack(t, firstClustered)
	late := c.Nodes[2]
	c.startWithout(late)
	c.client("", "topic delete orders --yes")
	c.compactMetadata()
	for range 2 { // the warning outlasts a restart
		late.Kill()
		must(t, late.Start(t.Context()))
		c.awaitOutput("cluster status --json", true, `"logs-left-over"`)
		c.awaitOutput("cluster logs list", true, "orders")
	}
	c.client("", "cluster logs drop orders --yes")
}

// compactMetadata makes enough changes for the quorum to compact its log.
func (in operator) compactMetadata() {
	var changes errgroup.Group
	for range 40 {
		admin := kadm.NewClient(in.connect())
		changes.Go(func() (err error) {
			for n := 0; n < 55 && err == nil; n++ {
				_, err = admin.AlterBrokerConfigs(in.t.Context(), []kadm.AlterConfig{{Name: "max.connections", Value: new(fmt.Sprint(10_000 + n))}}, 2)
			}
			return err
		})
	}
	must(in.t, changes.Wait())
}
