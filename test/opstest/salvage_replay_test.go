package opstest

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/salvageadmin"
	"ringlog/test/kit/testenv"
)

func TestDivergenceIsExportedReplayedAndDropped(t *testing.T) {
	testenv.SoakOnly(t)
	const shared, lost = 100, 3000
	// Small batches make the replay long enough to be killed.
	s := startStaleSite(t, "-c min.insync.replicas=1 -c max.message.bytes=200000")
	stale := s.Nodes[2]
	restore := s.snapshot(stale)
	s.writeMany(lost)
	s.killBrokers()
	restore()
	must(t, stale.Start(t.Context()))
	client := s.only(stale).client(kgo.DefaultProduceTopic("orders"), kgo.RecordDeliveryTimeout(devcluster.Timeout))
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord("alone")).FirstErr())
	must(t, (&devcluster.Cluster{Nodes: s.Nodes[:2]}).Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.eventually("cluster status --json", "records-salvaged")

	entries := runJSON[salvageadmin.Listing](s.site, "salvage list").Entries
	if len(entries) != 2 || slices.ContainsFunc(entries, func(e salvageadmin.Entry) bool { return e.From != shared || e.Records != lost || !e.Unresolved() }) {
		t.Fatalf("entries: %+v", entries)
	}
	if exported := strings.Count(s.run("salvage export orders", ""), `"offset"`); exported != lost {
		t.Fatalf("exported %d of %d records", exported, lost)
	}

	// An eviction without consent fails status until it is acknowledged, even after the other copy is replayed.
	s.run("config set broker 1 ringlog.salvage.max.bytes=1", "")
	s.eventually("cluster status --json", "salvage-lost")
	entries = runJSON[salvageadmin.Listing](s.site, "salvage list").Entries
	s.run("topic alter orders --set max.message.bytes=1000", "")
	s.eventually("salvage replay --id "+entries[0].ID, "dry run")

	argv := s.argv("salvage replay --execute --id " + entries[0].ID)
	replay := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	must(t, replay.Start())
	admin, end := kadm.NewClient(client), int64(0)
	must(t, devcluster.Await(t.Context(), "the first replayed records", func(ctx context.Context) error {
		offsets, err := admin.ListEndOffsets(ctx, "orders")
		if end = offsets["orders"][0].Offset; end <= shared+1 {
			return errors.Join(err, fmt.Errorf("the log ends at %d", end))
		}
		return nil
	}))
	_, _ = replay.Process.Kill(), replay.Wait()
	t.Logf("killed the replay after %d of %d records", end-shared-1, lost)
	s.run("salvage replay --execute --id "+entries[0].ID, "replayed")

	want := slices.Insert(s.written, shared, "alone")
	if got := strings.Fields(s.run("consume orders --until end", "")); !slices.Equal(got, want) {
		t.Fatalf("%d records are served, want %d in their order", len(got), len(want))
	}
	s.fails(s.argv("cluster status"), "nobody had replayed or given up")
	s.run("salvage drop --all --execute", "dropped")
	s.expect(slices.Sorted(slices.Values(want)))
}
