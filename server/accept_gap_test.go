package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/engine"
	"ringlog/engine/segment"
	"ringlog/internal/adminwire"
	"ringlog/record"
	"ringlog/server/internal/nodedir"
)

// restartWithCorruptBatch corrupts the batch at an offset of t-0, and removes the snapshots and indexes, so that startup
// reads it. putBack replaces the segment with an intact copy of the same size.
func restartWithCorruptBatch(t *testing.T, s *Server, offset int64) (restarted *Server, putBack func()) {
	topic, _ := s.controller.Image().Topic("t")
	dir := filepath.Join(LogsDirectory(s.config.DataDir), engine.LogID(topic.Partitions[0].LogID).String())
	stop(t, s)
	for _, pattern := range []string{"*" + segment.SnapshotSuffix, "*index"} {
		files, _ := filepath.Glob(filepath.Join(dir, pattern))
		for _, file := range files {
			mustSucceed(t, os.Remove(file))
		}
	}
	path := filepath.Join(dir, segment.FileName(0, segment.LogSuffix))
	flip := func() {
		data, err := os.ReadFile(path)
		mustSucceed(t, err)
		batch := record.Batch(data)
		for batch.BaseOffset() < offset {
			batch = batch[batch.SizeBytes():]
		}
		batch[record.HeaderBytes] ^= 1
		mustSucceed(t, nodedir.ReplaceFile(dir, filepath.Base(path), string(data)))
	}
	flip()
	return start(t, testConfig(t, s.config.DataDir)), flip
}

func acceptGap(t *testing.T, s *Server, request adminwire.GapRequest, wantLost string) adminwire.Gaps {
	t.Helper()
	topic, err := s.broker.Topic([]byte("t"))
	mustSucceed(t, err)
	gaps, err := s.broker.AcceptGap(t.Context(), topic, request)
	if err != nil || gaps.Lost.String() != wantLost {
		t.Fatalf("offsets %q are lost, want %q; error %v", gaps.Lost, wantLost, err)
	}
	return gaps
}

func TestAcceptGapSparesAFileThatWasPutBack(t *testing.T) {
	s := start(t, testConfig(t, t.TempDir()))
	fillTopic(t, s, "t", 1, 1)
	c := client(t, s, kgo.DefaultProduceTopic("t"))
	for _, value := range []string{"1", "2"} {
		mustSucceed(t, c.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	c.Close()
	s, putBack := restartWithCorruptBatch(t, s, 1)
	acceptGap(t, s, adminwire.GapRequest{DryRun: true}, "1")
	putBack()
	acceptGap(t, s, adminwire.GapRequest{}, "")
	if got := consume(t, s, "t", 3); !slices.Equal(got, []string{"0", "1", "2"}) {
		t.Errorf("consumed %q", got)
	}
}

// A replica that has missed the abort marker at offset 2 takes offset 1 for a part of the next transaction, which commits.
func TestAcceptGapTakesNoOutcomeFromAnIncompleteReplica(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t, t.TempDir()))
	fillTopic(t, s, "t", 1, 1)
	c := client(t, s, kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		mustSucceed(t, c.BeginTransaction())
		mustSucceed(t, c.ProduceSync(t.Context(), kgo.StringRecord("value")).FirstErr())
		mustSucceed(t, c.EndTransaction(t.Context(), end))
	}
	c.Close()
	waitUntil(t, "the commit marker", func() bool { return logEnds(t, s, "t") == "5" })
	s, _ = restartWithCorruptBatch(t, s, 2)
	if aborted := acceptGap(t, s, adminwire.GapRequest{}, "2").Aborted; len(aborted) != 1 || aborted[0].Span != (adminwire.Span{First: 1, Last: 1}) {
		t.Errorf("aborted %+v, want offset 1", aborted)
	}
}
