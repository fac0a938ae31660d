package opstest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/engine/segment"
	"ringlog/internal/adminwire"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// One broker has compacted a transaction that overwrites a key. Then all lose its marker and forget its outcome.
func TestGapInUnevenlyCompactedReplicas(t *testing.T) {
	const lostAgain = "the others lose the gap during the restore of "
	for name, c := range map[string]struct {
		compactor int
		outcome   kgo.TransactionEndTry
		restored  bool
	}{
		"a follower has committed": {1, kgo.TryCommit, false}, "the leader has committed": {0, kgo.TryCommit, false},
		"the leader has aborted": {0, kgo.TryAbort, false}, "a restored replica has committed": {1, kgo.TryCommit, true},
		lostAgain + "the leader":                                             {0, kgo.TryCommit, true},
		lostAgain + "the leader, which restarts":                             {0, kgo.TryCommit, true},
		lostAgain + "the leader, with a corrupt batch":                       {0, kgo.TryCommit, true},
		lostAgain + "the leader, interrupted":                                {0, kgo.TryCommit, true},
		lostAgain + "the leader, interrupted, with a corrupt marker":         {0, kgo.TryCommit, true},
		"a restored leader has an expired marker":                            {0, kgo.TryCommit, true},
		lostAgain + "the leader, with an expired marker":                     {0, kgo.TryCommit, true},
		lostAgain + "the leader, with an expired marker and a corrupt batch": {0, kgo.TryCommit, true},
		lostAgain + "a follower, interrupted":                                {1, kgo.TryCommit, true},
		lostAgain + "a follower":                                             {1, kgo.TryCommit, true},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.SoakOnly(t)
			t.Parallel()
			g := &restorableGap{site: startSite(t, "log.cleaner.backoff.ms=50", "log.cleaner.enable=false")}
			g.run("topic create orders -p 1 --config cleanup.policy=compact --config segment.bytes=1048576", "")
			g.assign("orders", 1, 2, 3)
			producer := g.client(kgo.TransactionalID("t"))
			write := func(key, value string, outcome kgo.TransactionEndTry) {
				must(t, producer.BeginTransaction())
				must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte(value)}).FirstErr())
				must(t, producer.EndTransaction(t.Context(), outcome))
			}
			write("key", "old", kgo.TryCommit)
			write("key", "new", c.outcome) // its marker has offset 3
			write("other", "next", !c.outcome)
			g.produceLarge(g.client(), "orders", 160)
			g.stopInSync()

			compactor := g.Nodes[c.compactor]
			g.log, g.backup = filepath.Dir(segmentFiles(t, "orders", compactor.DataDir)[0]), t.TempDir()
			must(t, os.CopyFS(g.backup, os.DirFS(g.log)))
			argv := compactor.Argv
			compactor.Argv = append(argv, "--set", "log.cleaner.enable=true")
			must(t, g.Start(t.Context()))
			g.repeatUntilCounted("ringlog_engine_compactions_total", "cluster status")
			g.stopInSync()
			if compactor.Argv = argv; c.restored {
				compacted := t.TempDir()
				must(t, os.CopyFS(compacted, os.DirFS(g.log)))
				g.restore()
				g.backup = compacted
			}
			for _, n := range g.Nodes {
				flipBit(t, "orders", 3, n.DataDir)
				snapshots, _ := filepath.Glob(filepath.Join(filepath.Dir(segmentFiles(t, "orders", n.DataDir)[0]), "*.snapshot"))
				for _, snapshot := range snapshots {
					must(t, os.Remove(snapshot))
				}
			}
			must(t, g.Start(t.Context()))
			g.electBroker(1)
			committed := bool(c.outcome) && !c.restored
			if output := g.acceptAsAdvised("orders", adminwire.Spans{{First: 3, Last: 3}}); strings.Contains(output, "counts as aborted") == committed {
				t.Errorf("accept-gap: %s", output)
			}
			if c.restored {
				g.stopInSync()
				g.restore()
				if strings.Contains(name, "interrupted") {
					undoCompactionOf(t, 2, compactor.DataDir, g.Nodes[2].DataDir)
				}
				if strings.Contains(name, "expired") {
					expireMarker(t, 3, compactor.DataDir)
				}
				for suffix, offset := range map[string]int64{"corrupt batch": 2, "corrupt marker": 3} {
					if strings.HasSuffix(name, suffix) {
						flipBit(t, "orders", offset, compactor.DataDir)
					}
				}
				again, command := strings.HasPrefix(name, lostAgain), "cluster status"
				if again {
					flipBit(t, "orders", 3, g.Nodes[1-c.compactor].DataDir)
					flipBit(t, "orders", 3, g.Nodes[2].DataDir)
				}
				must(t, g.Start(t.Context()))
				if again {
					must(t, g.AwaitInSync(t.Context()))
					_, _ = g.exec(g.argv("cluster elect orders")) // a suspect replica is rejected, or hands over again at once
					if strings.HasSuffix(name, "restarts") {
						g.Kill()
						must(t, g.Start(t.Context()))
					}
					command = "topic accept-gap orders -p 0 --offsets 3 --yes" // it can take effect and then time out
				}
				g.repeatUntilCounted("ringlog_replication_repairs_total", command)
			}
			for id := range int32(3) {
				g.eventually("cluster status", "is healthy")
				g.assign("orders", id+1, (id+1)%3+1, (id+2)%3+1)
				g.electBroker(id + 1)
				got := g.run("consume orders --isolation read_committed -n 3", "")
				if strings.Contains(got, "new") != committed || !committed && !strings.Contains(got, "old") {
					t.Errorf("broker %d serves %.30q", id+1, got)
				}
			}
		})
	}
}

// undoCompactionOf leaves the log in dir as if its first pass had stopped before the batch at offset.
func undoCompactionOf(t *testing.T, offset int64, dir, uncompactedDir string) {
	original := storedBatches(t, segmentFiles(t, "orders", uncompactedDir))[offset]
	for _, b := range storedBatches(t, segmentFiles(t, "orders", dir)) {
		if b.BaseOffset() != offset || len(b.Batch) != len(original.Batch) {
			continue
		}
		content, err := os.ReadFile(b.file)
		must(t, err)
		copy(content[b.position:], original.Batch)
		must(t, os.WriteFile(b.file, content, 0o600))
		path := filepath.Join(filepath.Dir(b.file), "log.meta")
		content, err = os.ReadFile(path)
		must(t, err)
		manifest, err := segment.DecodeManifest(content)
		must(t, err)
		manifest.Cleaned = 1
		must(t, os.WriteFile(path, manifest.Encode(), 0o600))
		return
	}
	t.Fatalf("%s has no batch of the original size at offset %d", dir, offset)
}

// repeatUntilCounted runs a command until a counter is positive. A slow machine may count more than once.
func (s *site) repeatUntilCounted(metric, command string) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), metric, func(context.Context) error {
		if output, _ := s.exec(s.argv(command)); s.total(metric) == 0 {
			return fmt.Errorf("%s: %s", command, output)
		}
		return nil
	}))
}

// expireMarker extends the batch before a marker over it, which clears its producer id. Padding keeps the file's size.
func expireMarker(t *testing.T, offset int64, dir string) {
	batches := storedBatches(t, segmentFiles(t, "orders", dir))
	for i, marker := range batches[1:] {
		before := batches[i]
		for padding := 0; marker.BaseOffset() == offset && padding <= len(marker.Batch); padding++ {
			var b record.Builder
			b.Reset(record.BuilderOptions{BaseOffset: before.BaseOffset(), LeaderEpoch: before.LeaderEpoch()})
			b.Append(before.MaxTimestamp(), []byte("key"), []byte("new"+strings.Repeat(" ", padding)))
			b.SetLastOffsetDelta(int32(offset - before.BaseOffset()))
			extended, err := b.Build()
			if must(t, err); len(extended) == len(before.Batch)+len(marker.Batch) {
				content, err := os.ReadFile(before.file)
				must(t, err)
				copy(content[before.position:], extended)
				must(t, os.WriteFile(before.file, content, 0o600))
				return
			}
		}
	}
	t.Fatalf("cannot remove the marker at offset %d in %s", offset, dir)
}
