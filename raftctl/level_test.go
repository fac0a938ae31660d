package raftctl

import (
	"errors"
	"testing"

	"ringlog/meta"
)

// An older member exits on an entry that it cannot decode, even if Apply rejects it.
func TestCommandAboveTheLevelStaysOutOfTheLog(t *testing.T) {
	c := startFresh(t, t.TempDir())
	propose[meta.Result](t, c, meta.JoinCluster{ID: 1, PeerAddress: "peer:1"})
	before, gated := c.Image().Index, meta.ChangeRemoteStore{Store: meta.RemoteStore{Version: 1}}
	if _, err := c.Propose(t.Context(), gated); !errors.Is(err, meta.ErrNotFinalized) {
		t.Fatalf("at level 1: %v", err)
	}
	if propose[meta.Result](t, c, meta.RaiseLevel{Level: meta.LevelMax}); c.Image().Index != before+1 {
		t.Errorf("the log went from index %d to %d with one accepted command", before, c.Image().Index)
	}
	propose[meta.Result](t, c, gated)
}
