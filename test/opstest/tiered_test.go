package opstest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
)

func TestTieredRecordsOutliveTheLastReplica(t *testing.T) {
	t.Parallel()
	s := startSite(t, "ringlog.remote.url=file://"+t.TempDir(), "remote.log.manager.task.interval.ms=10",
		"log.retention.check.interval.ms=100", "ringlog.discard.last.copies=true")
	s.run("topic create orders --replication-factor 1 -c remote.storage.enable=true -c segment.ms=100", "") // on broker 1
	s.fill("orders", 5, 1)
	admin := kadm.NewClient(s.client())
	must(t, devcluster.Await(t.Context(), "the upload", func(ctx context.Context) error {
		listed, err := admin.ListLatestRemoteOffsets(ctx, "orders")
		if last, _ := listed.Lookup("orders", 0); err == nil && last.Offset != 4 {
			return fmt.Errorf("the last remote offset is %d", last.Offset)
		}
		return err
	}))
	s.Nodes[0].Kill()
	must(t, os.RemoveAll(s.Nodes[0].DataDir))
	must(t, s.Nodes[0].Start(t.Context()))
	s.run("cluster elect orders --unclean", "from offset 5 on")
	s.fill("orders", 1, 1)
	if got := s.run("consume orders --until end --json", `"offset":5`); strings.Count(got, `"offset"`) != 6 {
		t.Fatalf("want 6 records:\n%s", got)
	}
}
