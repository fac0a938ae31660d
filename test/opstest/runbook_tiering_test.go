package opstest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// awaitOnlyRemote waits until the records of orders-0 below an offset are in the store and not on the broker.
func (s *site) awaitOnlyRemote(offset int64) {
	admin := kadm.NewClient(s.client())
	must(s.t, devcluster.Await(s.t.Context(), "local retention", func(ctx context.Context) error {
		listed, err := admin.ListLocalLogStartOffsets(ctx, "orders")
		if start, _ := listed.Lookup("orders", 0); err == nil && start.Offset < offset {
			return fmt.Errorf("the local log starts at %d", start.Offset)
		}
		return err
	}))
}

// startTieredBroker follows the setup, and has 5000 records uploaded.
func startTieredBroker(t *testing.T) (s *site, n *devcluster.Node, store string) {
	store = filepath.Join(t.TempDir(), "remote")
	s = newSite(t)
	n = s.Nodes[0]
	s = s.only(n)
	n.Env = append(n.Env, "KAFKA_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS=50", "KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS=100")
	s.block("tiering.md#setup", n, "/var/tmp/ringlog-remote", store).serve(n)
	must(t, n.Start(t.Context()))
	s.block("tiering.md#setup/2", n).run("orders")
	s.run("config set topic orders segment.ms=100 local.retention.ms=1", "")
	s.fill("orders", 5000, 1)
	s.awaitOnlyRemote(5000)
	return s, n, store
}

func TestRunbookRestoreWithATieredStore(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, _ := startTieredBroker(t)
	s.block("tiering.md#operation", n).run("orders").run(" 0 problems")
	must(t, n.Stop())
	restore := (&restoreSite{site: s}).snapshot(n)
	must(t, n.Start(t.Context()))
	s.fill("orders", 7, 1)
	s.awaitOnlyRemote(5007)
	n.Kill()
	restore()
	must(t, n.Start(t.Context()))
	s.awaitRemedy("tier-store-superseded", "")
	s.block("tiering.md#store-mismatches", n).run("")
	s.awaitRemedy("tier-records-set-aside", "")
	s.expectRecords("orders", 5000)
	s.block("tiering.md#held-objects", n).run("orders").run("7 records").run("")
	s.awaitOnlyRemote(5007)
	s.expectRecords("orders", 5007)
	s.eventually("cluster status", "is healthy")
}

func TestRunbookLostRemoteObject(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, n, store := startTieredBroker(t)
	segments, err := filepath.Glob(store + "/*/*/*/*.segment")
	must(t, err)
	s.fill("orders", 7, 1)
	s.awaitOnlyRemote(5007)
	for _, path := range segments {
		must(t, os.Remove(path))
	}
	reader := s.client(kgo.ConsumeTopics("orders"))
	go func() {
		for !reader.PollFetches(context.Background()).IsClientClosed() {
		}
	}()
	s.awaitRemedy("tier-records-unreadable", "")
	s.block("tiering.md#unreadable-records", n).run("")
	s.eventually("cluster status", "is healthy")
	s.expectRecords("orders", 7)
}
