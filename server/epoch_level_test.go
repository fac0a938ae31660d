package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/engine/segment"
	"ringlog/meta"
)

func TestCheckpointsHaveEpochsAfterTheRaise(t *testing.T) {
	t.Parallel()
	dir := directoryAtLevel(t, meta.LevelRecovery)
	config := testConfig(t, dir)
	config.Shards = 1
	s := start(t, config)
	_, err := kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 1, 1, nil, "orders")
	mustSucceed(t, err)
	stop(t, s)
	file, err := os.ReadFile(filepath.Join(LogsDirectory(dir), segment.CheckpointName(0)))
	mustSucceed(t, err)
	checkpoint, err := segment.DecodeCheckpoint(file)
	mustSucceed(t, err)
	if !slices.ContainsFunc(checkpoint.Logs, func(l segment.CheckpointLog) bool { return l.Recent != nil }) {
		t.Errorf("no epochs in %+v", checkpoint.Logs)
	}
}
