package releasetest

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"ringlog/raftctl"
	"ringlog/test/kit/testenv"
)

// Node 3 alone knows the longer retention, from a time when the metadata had no revisions. The restored nodes compact
// their log beyond its end before it returns, or the operator makes it rejoin.
func TestMetadataThatARestoredQuorumReplacesBeforeFinalizationIsReported(t *testing.T) {
	testenv.SoakOnly(t)
	t.Run("compacted", func(t *testing.T) { testReplacedMetadata(t, false) })
	t.Run("told to join", func(t *testing.T) { testReplacedMetadata(t, true) })
}

func testReplacedMetadata(t *testing.T, join bool) {
	t.Parallel()
	f := clusterFixtures[1]
	f.reserve(t)
	c := f.unpack(t, firstClustered)
	late := c.Nodes[2]
	c.startWith(releasedBinary(t, oldestPeer))
	for _, node := range c.Nodes[:2] { // in the same Raft term as the change, so that terms do not reveal the restore
		node.Pause()
		output(t, "", "cp", "-a", node.DataDir, node.DataDir+".snapshot")
		node.Resume()
	}
	c.client("", "config set topic orders retention.ms="+lostRetention)
	operate(t, c.binary, late).awaitOutput("topic describe orders", true, lostRetention)
	c.Kill()
	for _, node := range c.Nodes[:2] {
		must(t, os.RemoveAll(node.DataDir))
		must(t, os.Rename(node.DataDir+".snapshot", node.DataDir))
	}
	for _, node := range c.Nodes {
		node.Argv[0] = c.binary
	}
	c.startWithout(late)
	if join {
		c.run("", "cluster recover --join --data-dir "+late.DataDir)
	} else {
		c.compactMetadata()
	}
	for range 2 { // the report outlasts a restart
		late.Kill()
		must(t, late.Start(t.Context()))
		if join {
			c.awaitOutput("cluster status --json", false, `"metadata-replaced"`)
		} else { // this looks like a node that was only away
			c.awaitOutput("cluster status --json", true, `"metadata-changed"`)
		}
	}
	if _, err := os.Stat(raftctl.DiscardedPath(late.DataDir)); err != nil {
		t.Error(err)
	}
	fixes := c.awaitOutput("cluster status --fixes", !join, "repeated any change")
	discard := regexp.MustCompile("`ringlog (cluster metadata discard [^`]*--yes)`").FindStringSubmatch(fixes)
	if discard == nil {
		t.Fatalf("no fix discards the metadata:\n%s", fixes)
	}
	if shown := c.run("", discard[1]); !strings.Contains(shown, lostRetention) {
		t.Errorf("the lost setting is not listed:\n%s", shown)
	}
	c.expectWhole(f.listing(firstClustered), levelFloor)
}
