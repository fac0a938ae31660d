package server

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/raftctl"
)

const needsStaging = "the staging file needs memory mappings that only the Linux build has"

func TestStagingBeginsAfterTheRaise(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip(needsStaging)
	}
	dir := t.TempDir()
	id, err := openIdentity(dir, 1, randomness)
	mustSucceed(t, err)
	initial, err := raftctl.Open(t.Context(), dir, raftctl.Options{NodeID: 1, ClusterID: id.clusterID, DirectoryID: id.directoryID, Create: true, Level: meta.LevelInitial})
	mustSucceed(t, err)
	mustSucceed(t, initial.Close())

	config := testConfig(t, dir)
	config.Shards = 1
	s := start(t, config)
	producer := client(t, s)
	for topic, flushMessages := range map[string]string{"relaxed": "1000000", "durable": "1"} {
		_, err = kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, map[string]*string{"flush.messages": &flushMessages}, topic)
		mustSucceed(t, err)
	}
	// The first relaxed append starts to create the file, and the fsync of the durable one gives that time.
	staging := func() bool {
		for _, topic := range []string{"relaxed", "durable"} {
			mustSucceed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		}
		_, err := os.Stat(filepath.Join(LogsDirectory(dir), segment.StageName(0)))
		return !errors.Is(err, os.ErrNotExist)
	}
	for deadline := time.Now().Add(patience); !staging(); {
		if time.Now().After(deadline) {
			t.Fatal("no staging file after the raise")
		}
	}
}
