package engine

import (
	"errors"
	"slices"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/scheduler"
	"ringlog/internal/base/stages"
)

// beginMove starts to move a log, and takes some turns. It reports whether the log has arrived by then.
func (r *loadRig) beginMove(l *Log, shard, turns int) (arrived bool) {
	to := r.step.shards[shard]
	l.shard.post(func(j *job) error { return j.shard.moveAway(j, l, to, noObstacle) })
	for range turns {
		if err := r.step.Turn(); err != nil {
			r.Fatal(err)
		}
	}
	return l.shard == to
}

// Fingerprints, mirrors and timestamp lookups take an empty answer for a missing batch.
func TestReadWithoutWaitFollowsItsLog(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l := r.open[0]
	r.appendTo(1, 200, l)
	r.move(l, 1) // its records are cold from now on
	for turns, arrived := 0, false; !arrived; turns++ {
		arrived = r.beginMove(l, 1-l.shard.number, turns)
		read, done := joint(r.open, 0, 0)
		r.step.Read(read)
		if r.settle(); *done != 1 || read.Parts[0].Bytes == 0 {
			t.Fatalf("after %d turns: %d answers with %d bytes: %v", turns, *done, read.Parts[0].Bytes, read.Parts[0].Err)
		}
		read.Release()
	}
}

// A cold read can wait on a shard while its log leaves and begins to return.
func TestShardDoesNotOwnALogThatIsOnItsWayBack(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l, first := r.open[0], r.step.shards[0]
	for turns, arrived := 0, false; !arrived; turns++ {
		r.move(l, 1)
		r.appendTo(1, 200, l)
		if arrived = r.beginMove(l, 0, turns); first.owns(l) != arrived {
			t.Fatalf("after %d turns: arrived is %t, and owns is not", turns, arrived)
		}
		r.settle()
	}
}

// Appends wait for the move, and the move for the read of a scrub or an upload, whose share of a busy disk is small.
func TestBackgroundReadThatHoldsUpAMoveIsUrgent(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l := r.open[0]
	r.appendTo(1, 200, l)
	pieces := spyOnClasses(l.shard)
	var err error
	l.shard.startWork(stages.Scrub, "scrub", func(j *job) {
		err = j.within(l.viewOf(l.active), func() error {
			if err := errors.Join(j.until(func() bool { return l.moving() }), l.openToRead(j, l.active)); err != nil {
				return err
			}
			return j.readPieces(l.active.file, disk.AlignedBytes(disk.BlockBytes), 0)
		})
	})
	r.move(l, 1)
	if err != nil || pieces[scheduler.Background] > 0 || pieces[scheduler.Foreground] == 0 {
		t.Errorf("pieces by class: %v, error: %v", *pieces, err)
	}
}

func TestMovedLogLeavesTheRewriteQueue(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 2)
	l, q := r.open[0], &r.step.shards[0].checkpointer.rewrites
	q.running = true // for another log
	q.add(l)
	if r.move(l, 1); l.in(listRewrite) {
		t.Error("the new shard cannot queue the log")
	}
	other := &l.shard.checkpointer.rewrites
	other.running, q.running = true, false
	other.add(l)
	q.add(r.open[1])
	if r.settle(); !l.in(listRewrite) {
		t.Error("the old shard has changed the log")
	}
}

// Retention does not wait for the readers of a log that is leaving, so they would lose their connections.
func TestAutomaticMoveWaitsForRetention(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	r.open[0].hold(holdRetention)
	if _, err := r.step.moveLogs(r.Context(), r.open, r.step.shards[0], r.step.shards[1], (*Log).longWork); !errors.Is(err, errLogBusy) {
		t.Errorf("the move ended with %v", err)
	}
}

// Every log moves while it is written in each way, and its appends wait only briefly. Time is simulated.
func TestMovesEndSoonUnderLoad(t *testing.T) {
	for name, load := range map[string]writeLoad{
		"light":     {logs: 60, batchBytes: 2000, rate: 2000},
		"journaled": {logs: 60, batchBytes: 16_000, inFlight: 80},
		"direct":    {logs: 4, batchBytes: 256_000, inFlight: 20},
		"relaxed":   {logs: 60, batchBytes: 16_000, rate: 2500, config: relaxedConfig},
	} {
		t.Run(name, func(t *testing.T) {
			load.shards, load.hot = 2, true
			r := newWriteRig(t, smallVolume, load)
			r.run(load, time.Second)
			from, to := r.step.shards[0], r.step.shards[1]
			var longest time.Duration
			for _, l := range r.targets {
				from.post(func(j *job) error {
					var heldFrom time.Duration
					err := from.moveAway(j, l, to, func(*Log) error { // its last call precedes the hold
						heldFrom = r.now
						return nil
					})
					longest = max(longest, r.now-heldFrom)
					return err
				})
			}
			began := r.now
			for slices.ContainsFunc(r.targets, func(l *Log) bool { return l.shard != to }) {
				if r.run(load, 500*time.Millisecond); r.now-began > 10*time.Second {
					t.Fatalf("the logs are on %v", homes(r.targets))
				}
			}
			t.Logf("all have moved within %v; appends were held for up to %v", r.now-began, longest)
			if longest > time.Second {
				t.Errorf("appends were held for %v", longest)
			}
		})
	}
}

// Busy logs in recycled segments, new logs and new leader epochs all ask for checkpoints.
func TestLogMovesWhileCheckpointsFollowEachOther(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l, from, to := r.open[0], r.step.shards[0], r.step.shards[1]
	r.appendTo(1, 200, l)
	r.beginMove(l, 1, 0)
	for turns := 0; l.shard != to; turns++ {
		from.checkpointer.wantCheckpoint(from)
		if err := r.step.Turn(); err != nil || turns == 1000 {
			t.Fatalf("the log has not moved after %d turns: %v; its appends wait: %t", turns, err, l.moving())
		}
	}
	l.writes.unrecorded = true
	if r.settle(); !l.writes.unrecorded {
		t.Error("the old shard's checkpoint has changed the log")
	}
}

func TestMoveEndsWhileTheNewShardKeepsWritingCheckpoints(t *testing.T) {
	const checkpointsMax = 200
	r := newLoadRig(t, PlaceByLoad, 1)
	to := r.step.shards[1]
	written := &to.counters.checkpoints
	to.start("ask for checkpoints", func(j *job) {
		to.checkpointer.wantCheckpoint(to)
		for seen := written.Load(); seen < checkpointsMax && !j.abandoned; seen = written.Load() {
			to.checkpointer.wantCheckpoint(to)
			_ = j.until(func() bool { return written.Load() > seen }) // an error ends the loop
		}
	})
	if r.move(r.open[0], 1); written.Load() >= checkpointsMax {
		t.Error("the move has waited for a pause between checkpoints")
	}
}

// The callback of a follower's read asks for the relay of each log's shard, which may sleep.
func TestReadThatEndsOnTheOldShardWakesTheNewOne(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 2)
	r.move(r.open[0], 1)
	r.move(r.open[1], 1)
	r.settle()
	read, done := joint(r.open, 0, 0)
	r.step.shards[0].reads.done(read)
	if *done != 1 || r.step.shards[1].inbox.empty() {
		t.Errorf("the read was answered %d times, and the new shard was not woken", *done)
	}
}

func TestNoMoveBeginsOnASlowDisk(t *testing.T) {
	r := newLoadRig(t, PlaceByLoad, 1)
	l, other := r.open[0], r.step.shards[1]
	now := l.shard.now
	defer func() { l.shard.now = now }()
	l.shard.now += time.Hour
	for pending, stays := range map[time.Duration]bool{busyAfter / 10: false, busyAfter: true} {
		other.counters.device.since.Store(int64(l.shard.now - pending))
		if err := l.longWork(); errors.Is(err, errLogBusy) != stays {
			t.Errorf("with an operation that has been pending for %v, the obstacle is %v", pending, err)
		}
	}
	other.counters.device.since.Store(0)
}
