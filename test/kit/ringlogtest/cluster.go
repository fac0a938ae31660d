package ringlogtest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/porttest"
)

// KeptOnFailure returns a temporary directory that outlives a failed test.
// A data race in a node's log there fails the test.
func KeptOnFailure(t testing.TB) string {
	t.TempDir() // the first call registers the removal of all later ones, which must follow the end of the nodes
	dir, err := os.MkdirTemp(os.Getenv("GOTMPDIR"), "ringlog-cluster-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
		for _, log := range logs {
			if text, _ := os.ReadFile(log); bytes.Contains(text, []byte("WARNING: DATA RACE")) {
				t.Errorf("the race detector found a race: see %s", log)
			}
		}
		if t.Failed() {
			t.Logf("data and logs are kept in %s", dir)
		} else {
			os.RemoveAll(dir)
		}
	})
	return dir
}

// ClusterPorts reserves a port range for the test and returns its base.
func ClusterPorts(t testing.TB) int {
	base, reservation, err := devcluster.ReservePortsBetween(porttest.RangesMin, porttest.RangesMax)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reservation.Close() })
	return base
}

// StartCluster runs a cluster until the test ends. Settings are name=value.
func StartCluster(t testing.TB, nodes int, settings ...string) *devcluster.Cluster {
	t.Helper()
	cluster, err := devcluster.New(devcluster.Options{
		Binary: Binary(t), Dir: KeptOnFailure(t), Nodes: nodes, BasePort: ClusterPorts(t),
		Settings: append(append(ShardSettings(), "ringlog.journal.bytes=4MiB"), settings...),
		OnExit:   func(_ *devcluster.Node, err error) { t.Error(err) },
	})
	if err == nil {
		t.Cleanup(cluster.Kill)
		err = cluster.Start(t.Context())
	}
	if err == nil {
		err = cluster.AwaitInSync(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}
