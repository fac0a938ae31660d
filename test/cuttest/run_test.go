package cuttest

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
	"ringlog/engine/replica"
	"ringlog/record"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
)

const (
	segmentBytes = 24 << 10 // small: logs roll all the time
	poolBytes    = 8 << 20
	readBytes    = 1 << 20
	// patience is how long anything may take that must end by itself.
	patience = 3 * time.Minute
)

// run is one run of an engine, from its start to its end.
type run struct {
	t       *testing.T
	fs      *loopfs.Disk
	engine  *engine.Engine
	pools   [2]*buffer.Pool
	aim     aim
	once    sync.Once   // the power is cut, or never will be
	cutting atomic.Bool // answers mean nothing from here on
	cut     chan struct{}
	moves   *int64 // of the story
}

// newRun runs an engine on the story's file system, the power of which is cut by an aim.
func (s *story) newRun(a aim) (*run, error) {
	t, fs := s.T, s.fs
	r := &run{t: t, fs: fs, aim: a, moves: &s.moves, cut: make(chan struct{})}
	for i, name := range []string{"tail", "cold"} {
		r.pools[i] = buffer.NewPool(name, poolBytes)
	}
	root := filepath.Join(fs.Path, "data")
	if err := os.MkdirAll(root, 0o700); err != nil {
		t.Fatal(err)
	}
	shards, err := strconv.Atoi(cmp.Or(ringlogtest.ShardCount(s.runs), "1"))
	if err != nil {
		t.Fatalf("-shards: %v", err)
	}
	s.runs++
	r.engine, err = engine.New(engine.Options{
		Shards: shards, Placement: engine.PlaceRandomly,
		OpenDisk: func() (disk.Disk, error) {
			d, err := backend.Open(root, s.mode, backend.Options{})
			if err != nil {
				return nil, err
			}
			if !d.Info().Direct && fs.Kind != loopfs.Btrfs {
				t.Error("the file system takes O_DIRECT and the disk does not use it")
			}
			return &wire{Disk: d, aim: a, pull: r.reachAim, lie: s.lie}, nil
		},
		Tail: r.pools[0], Cold: r.pools[1],
		TrimFilesMax:       2,
		Prewrite:           s.dice.IntN(2) == 0,
		JournalBytes:       s.journalBytes,
		CheckpointInterval: 10 * time.Millisecond,
		RetentionInterval:  20 * time.Millisecond,
	})
	return r, err
}

// pull cuts the power, once.
func (r *run) pull() { r.once.Do(r.cutPower) }

// reachAim cuts the power now, or during the engine's next writes.
func (r *run) reachAim() {
	if !r.aim.stalls {
		r.pull()
		return
	}
	go r.once.Do(func() {
		r.fs.Stall(3 * time.Millisecond)
		r.cutPower()
	})
}

func (r *run) cutPower() {
	r.fs.Cut(func() { r.cutting.Store(true) })
	close(r.cut)
}

// disarm lets the run go on without a cut. It returns false when it is too late.
func (r *run) disarm() bool {
	disarmed := false
	r.once.Do(func() { disarmed = true })
	return disarmed
}

// end closes the engine and takes its memory back.
func (r *run) end() {
	r.t.Helper()
	if r.engine != nil {
		ctx, done := context.WithTimeout(context.Background(), patience)
		defer done()
		if err := r.engine.Close(ctx); err != nil {
			r.t.Errorf("close: %v", err)
		}
		*r.moves += r.engine.Metrics().MovedLogs
		if ctx.Err() != nil {
			r.t.Fatalf("the engine does not end: it waits for %v", r.engine.Closing())
		}
	}
	for _, pool := range r.pools {
		if n := pool.InUseBytes(); n > 0 {
			r.t.Errorf("%d bytes of pool %s are in use after the engine's end", n, pool.Name())
			return
		}
		if err := pool.Close(); err != nil {
			r.t.Error(err)
		}
	}
}

func spec(l *ledger, retain bool) engine.LogSpec {
	return engine.LogSpec{ID: l.ID, Label: l.Label, Config: config(l, retain), Replica: replica.New(replica.Options{})}
}

// config keeps everything unless retain is set: what a start finds is compared
// before retention takes of it.
func config(l *ledger, retain bool) engine.LogConfig {
	c := engine.LogConfig{SegmentBytes: segmentBytes, IndexIntervalBytes: 2048, RetentionMillis: -1, RetentionBytes: -1, FileDeleteMillis: 1, Delete: true}
	if l.Relaxed {
		c.FlushMessages, c.FlushMillis = 1000, 5
	}
	if l.Retains && retain {
		c.RetentionBytes = 3 * segmentBytes
	}
	return c
}

// contents is what a start found of one log.
type contents struct {
	frontiers engine.Frontiers
	batches   []placed
	checksum  uint32 // of every byte as it was served
}

func (c contents) String() string {
	return fmt.Sprintf("[%d, %d) in %d batches, checksum %08x", c.frontiers.Start, c.frontiers.Next, len(c.batches), c.checksum)
}

// readAll reads a log from its start to its high watermark.
func (r *run) readAll(l *ledger, log *engine.Log) (c contents, err error) {
	c.frontiers = log.Frontiers()
	for offset := c.frontiers.Start; offset < c.frontiers.HighWatermark; {
		answered := make(chan struct{})
		read := &engine.Read{
			Parts:    []engine.ReadPart{{Log: log, Offset: offset, BytesMax: readBytes}},
			BytesMax: readBytes, BytesMin: 1,
			Done: func(*engine.Read) { close(answered) },
		}
		r.engine.Read(read)
		select {
		case <-answered:
		case <-time.After(patience):
			r.t.Fatalf("a read of %s at %d is not answered", l.Label, offset)
		}
		before := offset
		offset, err = c.add(l, &read.Parts[0], offset)
		read.Release()
		if err != nil {
			return c, fmt.Errorf("read %s at %d: %w", l.Label, before, err)
		}
		if offset == before {
			return c, fmt.Errorf("read %s at %d: nothing is there below the high watermark %d", l.Label, offset, c.frontiers.HighWatermark)
		}
	}
	return c, nil
}

// add takes the answer of a read at offset and returns where to go on.
func (c *contents) add(l *ledger, part *engine.ReadPart, offset int64) (int64, error) {
	for _, bytes := range part.Batches {
		c.checksum = crc32.Update(c.checksum, crc32.IEEETable, bytes)
		for len(bytes) > 0 {
			batch, rest, err := record.Next(bytes)
			if err != nil {
				return offset, err
			}
			b, err := l.identify(batch)
			if err != nil {
				return offset, err
			}
			c.batches = append(c.batches, placed{batch.BaseOffset(), b})
			offset, bytes = batch.LastOffset()+1, rest
		}
	}
	return offset, part.Err
}
