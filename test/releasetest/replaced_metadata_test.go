package releasetest

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"ringlog/admin/drill/devcluster"
	"ringlog/raftctl"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// Node 3 alone knows the longer retention. The restored nodes compact their log beyond its end before it returns, or the
// operator makes it rejoin.
func TestMetadataThatARestoredQuorumReplacesBeforeFinalizationIsReported(t *testing.T) {
	testenv.SoakOnly(t)
	t.Run("compacted", func(t *testing.T) { testReplacedMetadata(t, 55, false) })
	t.Run("told to join", func(t *testing.T) { testReplacedMetadata(t, 1, true) })
}

func testReplacedMetadata(t *testing.T, changesPerClient int, join bool) {
	t.Parallel()
	current := ringlogtest.Binary(t)
	cluster := layOut(t, releasedBinary(t, lastAtLevel2), current, current)
	must(t, cluster.Start(t.Context()))
	restored, late, o := &devcluster.Cluster{Nodes: cluster.Nodes[:2]}, cluster.Nodes[2], operate(t, current, cluster.Nodes[1])
	o.client("", "topic create orders")
	o.client("kept\n", "produce orders")
	for _, n := range restored.Nodes {
		n.Pause()
		must(t, exec.Command("cp", "-a", n.DataDir, n.DataDir+".snapshot").Run())
		n.Resume()
	}
	o.client("", "config set topic orders retention.ms=987654321000")
	operate(t, current, late).awaitOutput("topic describe orders", true, "987654321000")
	cluster.Kill()
	for _, n := range restored.Nodes {
		must(t, os.RemoveAll(n.DataDir))
		must(t, os.Rename(n.DataDir+".snapshot", n.DataDir))
	}
	must(t, restored.Start(t.Context()))
	changeSettings(t, o, changesPerClient)
	if join {
		o.run("", "cluster recover --join --data-dir "+late.DataDir)
	}
	for range 2 { // the report outlasts a restart
		late.Kill()
		must(t, late.Start(t.Context()))
		if join {
			o.awaitOutput("cluster status --json", false, `"metadata-replaced"`)
		} else { // this looks like a node that was only away
			o.awaitOutput("cluster status --json", true, `"metadata-changed"`)
		}
	}
	if _, err := os.Stat(raftctl.DiscardedPath(late.DataDir)); err != nil {
		t.Error(err)
	}
	fixes := o.awaitOutput("cluster status --fixes", !join, "repeated any change")
	discard := regexp.MustCompile("`ringlog (cluster metadata discard [^`]*--yes)`").FindStringSubmatch(fixes)
	if discard == nil {
		t.Fatalf("no fix discards the metadata:\n%s", fixes)
	}
	if shown := o.run("", discard[1]); !strings.Contains(shown, "987654321000") {
		t.Errorf("the lost setting is not listed:\n%s", shown)
	}
	o.awaitOutput("cluster status", true, "healthy")
	o.awaitOutput("consume orders --until end", true, "kept")
}

// changeSettings makes the quorum compact its log if changesPerClient is 55.
func changeSettings(t *testing.T, o operator, changesPerClient int) {
	var changes errgroup.Group
	for range 40 {
		admin := kadm.NewClient(o.connect())
		changes.Go(func() (err error) {
			for n := 0; n < changesPerClient && err == nil; n++ {
				_, err = admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.connections", Value: new(fmt.Sprint(10_000 + n))}}, 2)
			}
			return err
		})
	}
	must(t, changes.Wait())
}

// Without revisions, the snapshot may be from a history in which the topic was deleted before this node's last writes.
func TestSnapshotBeforeFinalizationKeepsTheLogsOfADeletedTopic(t *testing.T) {
	t.Parallel()
	current := ringlogtest.Binary(t)
	cluster := layOut(t, current, current, current)
	founder := cluster.Nodes[0] // its directory keeps the cluster at level 2
	extract(t, baseline(lastAtLevel2, "stopped.tar.gz"), founder.DataDir)
	founder.Argv = append(founder.Argv, "--data-dir", twoDisks(founder.DataDir), "--peers", founder.Peer)
	must(t, founder.Start(t.Context()))
	must(t, cluster.Start(t.Context()))
	late, o := cluster.Nodes[2], operate(t, current, cluster.Nodes[1])
	o.client("", "topic create missed -p 1 --replication-factor 3")
	o.client("kept\n", "produce missed")
	o.expectLevel(levels[lastAtLevel2], true)
	must(t, late.Stop())
	o.client("", "topic delete missed --yes")
	changeSettings(t, o, 55)
	for range 2 { // the warning outlasts a restart
		late.Kill()
		must(t, late.Start(t.Context()))
		o.awaitOutput("cluster status --json", true, `"logs-left-over"`)
		o.awaitOutput("cluster logs list", true, "missed")
	}
	o.client("", "cluster logs drop missed --yes")
}
