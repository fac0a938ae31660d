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

// A standalone broker may propose a command of the next level, but an older release must be able to read the log until
// one is accepted.
func TestRejectedCommandDoesNotEndRollback(t *testing.T) {
	c := startFresh(t, t.TempDir())
	before := c.Image().Index
	for _, rejected := range []struct {
		command meta.Command
		want    error
	}{
		{meta.PutMirror{}, meta.ErrInvalidRequest},
		{meta.ReportOfflineLogs{Broker: 7}, meta.ErrStaleBroker},
		{meta.SkipProducerIDs{}, meta.ErrNotFinalized},
	} {
		if _, err := c.Propose(t.Context(), rejected.command); !errors.Is(err, rejected.want) || c.Image().Index != before || c.Image().Level() != meta.LevelInitial {
			t.Errorf("%T: %v; the log went from index %d to %d, at level %d", rejected.command, err, before, c.Image().Index, c.Image().Level())
		}
	}
	if propose[meta.Result](t, c, meta.PutMirror{Mirror: meta.Mirror{Name: "east", SourceClusterID: "other"}}); c.Image().Level() != 2 {
		t.Errorf("an accepted mirror led to level %d, want 2", c.Image().Level())
	}
}
