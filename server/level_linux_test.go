package server

import (
	"os"
	"path/filepath"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

func TestFullDiskDoesNotBlockTheRaise(t *testing.T) {
	dir := directoryAtLevel(t, meta.LevelRecovery)
	unfinished := filepath.Join(dir, nodedir.Properties+nodedir.Unfinished)
	mustSucceed(t, os.Symlink("/dev/full", unfinished))
	s := start(t, testConfig(t, dir))
	id, err := readIdentity(dir)
	mustSucceed(t, err)
	if level := s.controller.Image().Level(); id.level != meta.LevelRecovery || level != meta.LevelFloor {
		t.Errorf("on a full disk: format %d and level %d", id.level, level)
	}

	mustSucceed(t, os.RemoveAll(unfinished))
	fillTopic(t, s, "orders", 1, 1)
	stop(t, s)
	expectFormat(t, "freeing space", dir, meta.LevelFloor)
}
