package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

// deleteAndWait deletes the last log, and waits until its directory is gone.
func (r *loadRig) deleteAndWait() LogID {
	r.Helper()
	id := r.open[len(r.open)-1].id
	r.step.SetConfig(r.open[len(r.open)-1], LogConfig{FileDeleteMillis: 1})
	r.open = r.open[:len(r.open)-1]
	if err := r.step.Delete(r.Context(), id); err != nil {
		r.Fatal(err)
	}
	for range 100 {
		r.pass(100 * time.Millisecond)
		if !slices.ContainsFunc(r.disk.List(), func(path string) bool { return strings.Contains(path, id.String()) }) {
			return id
		}
	}
	r.Fatalf("the log's files stay: %v", r.disk.List())
	return id
}

// expectForgotten checks that a startup has found no trace of a deleted log.
func (r *loadRig) expectForgotten(id LogID) {
	r.Helper()
	if _, err := r.step.Open(r.Context(), LogSpec{ID: id, Label: "deleted", Replica: new(aloneReplica)}); !errors.Is(err, ErrUnknownLog) {
		r.Errorf("opening the deleted log: %v", err)
	}
	for _, s := range r.step.shards {
		if _, listed := s.checkpointer.find(id); listed {
			r.Errorf("the checkpoint of shard %d lists the deleted log", s.number)
		}
	}
	if slices.Contains(r.disk.List(), spillName(id)) || strings.Contains(r.output.String(), "level=ERROR") {
		r.Errorf("the disk has %v, and the log:\n%s", r.disk.List(), &r.output)
	}
}

// The journal of the old shard keeps the entries of a moved log for as long as another log needs an earlier frame.
func TestDeletionCoversTheJournalOfAnEarlierShard(t *testing.T) {
	for _, route := range [][]int{{}, {1}, {1, 2}} {
		t.Run(fmt.Sprint(route), func(t *testing.T) {
			r := newLoadRig(t, PlaceByLoad, 2)
			for _, shard := range route {
				r.appendTo(1, 200, r.open...)
				r.move(r.open[1], shard)
			}
			r.appendTo(2, 200, r.open...)
			id := r.deleteAndWait()
			r.cutPower()
			r.expectForgotten(id)
		})
	}
}

func TestRecreatedLogGetsNoRecordsFromAnEarlierShard(t *testing.T) {
	for _, route := range [][]int{{}, {1}} {
		t.Run(fmt.Sprint(route), func(t *testing.T) {
			r := newLoadRig(t, PlaceByLoad, 2)
			for seed := range uint64(3) {
				r.appendTo(seed, 200, r.open...)
			}
			for _, shard := range route {
				r.move(r.open[1], shard)
			}
			r.deleteAndWait()
			r.open = r.openLogs(2)
			r.appendTo(9, 300, r.open[1])
			r.cutPower()
			if l := r.open[1]; l.Failure() != nil || l.Frontiers().Next != 1 {
				t.Errorf("the new log ends at %d: %v", l.Frontiers().Next, l.Failure())
			}
		})
	}
}

// A move that fails halfway leaves the log in the checkpoints of both shards.
func TestDeletionCoversTheCheckpointsOfAFailedMove(t *testing.T) {
	for _, name := range []string{segment.CheckpointName(1), segment.PlacementName} {
		t.Run(name, func(t *testing.T) {
			r := newLoadRig(t, PlaceByLoad, 2)
			r.appendTo(1, 200, r.open...)
			r.disk.AddFault(crash.Fault{Path: name + segment.NewSuffix, Err: syscall.EMFILE})
			if err := r.step.Move(r.Context(), r.open[1].id, 1); err == nil {
				t.Fatal("the move has succeeded")
			}
			r.disk.ClearFaults()
			id := r.deleteAndWait()
			r.close()
			r.boot(1)
			r.expectForgotten(id)
			r.openLogs(2)
		})
	}
}

func TestOldCheckpointKeepsALogUntilTheNewOneIsWritten(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l, from, checks := r.open[0], r.step.shards[0], 0
	r.appendTo(1, 200, l)
	moved, err := r.step.moveLogs(r.Context(), r.open, from, r.step.shards[1], func(*Log) error {
		if checks++; checks == 2 { // after the announcement
			r.disk.AddFault(crash.Fault{Path: segment.CheckpointName(1) + segment.NewSuffix, Err: syscall.EMFILE})
		}
		return nil
	})
	if _, listed := from.checkpointer.find(l.id); moved != 1 || err != nil || !listed {
		t.Errorf("%d moved: %v; the old shard lists the log: %t", moved, err, listed)
	}
}
