package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/record"
)

// moveRig is one log on an engine with two simulated disks, and a producer whose acknowledgements it remembers.
type moveRig struct {
	*rig
	disks    [2]*crash.Disk
	shards   int // of each disk
	oracle   *oracle
	turns    int
	sent     uint64
	inFlight int
	refused  error // the last error that the producer saw
	quiet    bool  // turn does not produce
	mounts   bool  // the disk that is absent at boot can be reopened
}

const bothDisks = -1

var (
	smallSegments = LogConfig{SegmentBytes: 16 << 10, IndexIntervalBytes: 1024, RetentionMillis: -1, FileDeleteMillis: 1}
	// recycling deletes and reuses segments all the time.
	recycling = LogConfig{SegmentBytes: 16 << 10, IndexIntervalBytes: 1024, RetentionBytes: 24 << 10, Delete: true, FileDeleteMillis: 1}
	movePools = [...]*buffer.Pool{buffer.NewPool("tail", 16<<20), buffer.NewPool("cold", 16<<20), buffer.NewPool("tail", 16<<20), buffer.NewPool("cold", 16<<20)}
)

// newMoveRig returns a log of a few segments on disk 0.
func newMoveRig(t testing.TB, config LogConfig, shards int, seed uint64) *moveRig {
	r := &moveRig{rig: &rig{TB: t, millis: 1_700_000_000_000, id: LogID{0xab, 1}, config: config, tail: movePools[0], cold: movePools[1]}, shards: shards, oracle: newOracle()}
	if config.Delete {
		r.oracle.startMax = math.MaxInt64
	}
	r.disks = [2]*crash.Disk{crash.New(crash.Options{Seed: seed}), crash.New(crash.Options{Seed: seed + 1})}
	r.boot(bothDisks)
	r.open()
	if r.log.Disk() != 0 {
		t.Fatal("the log is not on the first disk")
	}
	for range 6 {
		r.send(7000)
		r.settle()
	}
	return r
}

// boot starts the engine without the disk with that index.
func (r *moveRig) boot(absent int) {
	r.Helper()
	r.tune = func(o *Options) {
		o.JournalBytes = JournalBytesMin
		o.NewStore = func() [16]byte { return [16]byte{1, byte(r.turns), byte(r.turns >> 8)} }
		for i, d := range r.disks {
			opened := false
			options := DiskOptions{ID: DiskID{byte(i + 1)}, Directory: fmt.Sprint("disk", i), Shards: r.shards, Open: func() (disk.Disk, error) {
				if opened {
					return r.disks[i].Sibling(), nil
				}
				opened = true
				return d, nil
			}}
			if i == absent {
				options.Err, options.Reopenable = errors.New("not mounted"), r.mounts
			}
			o.Disks = append(o.Disks, options)
		}
	}
	r.start()
	if r.config.relaxed() {
		r.step.EnableStaging()
	}
}

// reopen opens the log as a broker does that knows it to exist.
func (r *moveRig) reopen() (err error) {
	r.alone = new(aloneReplica)
	if r.log, err = r.step.Open(context.Background(), LogSpec{ID: r.id, Label: "orders-3", Config: r.config, Replica: r.alone}); err != nil {
		return err
	}
	if err := r.log.usable(); err != nil {
		return err
	}
	return r.step.Lead(context.Background(), r.id, r.log.lastEpoch()+1)
}

type moveAppend struct {
	AppendGroup
	rig *moveRig
}

func (*moveAppend) Consumed(*AppendGroup) {}

func (m *moveAppend) Answered(g *AppendGroup) {
	m.rig.inFlight--
	if a := &g.Appends[0]; a.Err != nil {
		m.rig.refused = a.Err
	} else {
		m.rig.oracle.acked[a.BaseOffset] = a.Batch
	}
}

// send appends a batch whose timestamp is its number.
func (r *moveRig) send(size int) {
	r.sent++
	r.inFlight++
	batch := batchOf(r.sent, 2, size, int64(r.sent))
	r.oracle.submitted[batch.CRC()] = true
	m := &moveAppend{rig: r}
	m.Owner, m.Appends = m, []Append{{Log: r.log, Batch: batch}}
	r.step.Append(&m.AppendGroup)
}

// turn does one turn, a millisecond later, under load.
func (r *moveRig) turn() {
	r.Helper()
	if r.turns++; r.turns%16 == 0 && !r.quiet {
		r.send(300 + r.turns%7*200)
	}
	r.now, r.millis = r.now+time.Millisecond, r.millis+1
	if err := r.step.Turn(); err != nil {
		r.Fatalf("turn: %v", err)
	}
}

func (r *moveRig) until(what string, condition func() bool) {
	r.Helper()
	for n := 0; !condition(); n++ {
		if n == 100_000 {
			r.Fatalf("gave up waiting for %s", what)
		}
		r.turn()
	}
}

func (r *moveRig) moveTo(index int) {
	r.Helper()
	if err := r.step.MoveToDisk(r.id, index); err != nil {
		r.Fatal(err)
	}
}

func (r *moveRig) moving() bool { return len(r.step.mover.running) > 0 }

// finish waits for the end of all moves, lets the producer go on for a while, and waits for its responses.
func (r *moveRig) finish() {
	r.Helper()
	r.until("the end of the move", func() bool { return !r.moving() })
	for range 40 {
		r.turn()
	}
	r.quiet = true
	r.until("the producer's responses", func() bool { return r.inFlight == 0 })
	r.settle()
}

// directories returns the directories of the log, by disk: "0:live", "1:future".
func (r *moveRig) directories() (found []string) {
	for i, d := range r.disks {
		for _, name := range d.List() {
			if rest, ours := strings.CutPrefix(name, r.id.String()); ours && strings.HasSuffix(name, "/") {
				state := "live"
				if rest != "/" {
					state = rest[strings.LastIndex(rest, ".")+1 : len(rest)-1]
				}
				found = append(found, fmt.Sprintf("%d:%s", i, state))
			}
		}
	}
	return found
}

// expectOnly waits until the log has no other directories than these.
func (r *moveRig) expectOnly(want ...string) {
	r.Helper()
	for n := 0; !slices.Equal(r.directories(), want); n++ {
		if n == 200 {
			r.Fatalf("the log has the directories %v, want %v", r.directories(), want)
		}
		r.pass(50 * time.Millisecond)
	}
}

// verify checks the log's content, and that nothing else is left of it.
func (r *moveRig) verify() {
	r.Helper()
	r.expectOnly(fmt.Sprintf("%d:live", r.log.Disk()))
	r.verifyRecords()
	if r.inCheckpoint(1 - r.log.Disk()) {
		r.Fatal("the other disk's checkpoint has the log")
	}
}

// inCheckpoint reports whether a stored checkpoint of the disk lists the log.
func (r *moveRig) inCheckpoint(index int) (listed bool) {
	r.Helper()
	for slot := range r.shards {
		content, _ := r.disks[index].ReadFile(segment.CheckpointName(slot))
		checkpoint, err := segment.DecodeCheckpoint(content)
		if err != nil {
			r.Fatal(err)
		}
		listed = listed || slices.ContainsFunc(checkpoint.Logs, func(entry segment.CheckpointLog) bool { return entry.LogID == r.id })
	}
	return listed
}

func (r *moveRig) verifyRecords() {
	r.Helper()
	r.settle()
	f := r.log.Frontiers()
	if r.config.relaxed() {
		f.Durable = f.Written
	}
	batches := r.readAll(f.Start)
	if err := r.oracle.check(batches, f); err != nil {
		r.Fatalf("after %d turns, on disk %d: %v", r.turns, r.log.Disk(), err)
	}
	if !slices.IsSortedFunc(batches, func(a, b record.Batch) int { return int(a.MaxTimestamp() - b.MaxTimestamp()) }) {
		r.Fatal("the batches are out of order")
	}
	if want := uint64(f.Next / 2); r.alone.batches != want {
		r.Fatalf("the replica's state has %d batches, want %d", r.alone.batches, want)
	}
}

// crashed returns a stopped rig on what a power cut or a kill would leave now. r goes on.
func (r *moveRig) crashed(powerCut bool, seed uint64) *moveRig {
	after := &moveRig{rig: &rig{TB: r.TB, millis: r.millis, id: r.id, config: r.config, tail: movePools[2], cold: movePools[3]},
		shards: r.shards, oracle: newOracle(), turns: r.turns, sent: r.sent, quiet: true}
	after.oracle.submitted, after.oracle.gone, after.oracle.startMax = r.oracle.submitted, r.oracle.gone, r.oracle.startMax
	for offset, batch := range r.oracle.acked {
		after.oracle.acked[offset] = batch
	}
	for i, d := range r.disks {
		if powerCut {
			after.disks[i] = d.Crash(seed + uint64(i))
		} else {
			after.disks[i] = d.Kill(seed + uint64(i))
		}
	}
	return after
}

// recovers starts the rig, first without one disk unless absent is bothDisks. If the log is served then, it takes
// another record, which an outdated copy would lose.
func (r *moveRig) recovers(absent int) {
	r.Helper()
	before := r.directories()
	if absent != bothDisks {
		r.boot(absent)
		if err := r.reopen(); err == nil {
			r.send(500)
			r.pass(100 * time.Millisecond)
			r.verifyRecords()
		} else if !errors.Is(err, ErrDiskOffline) {
			r.Fatalf("with %v and without disk %d: %v", before, absent, err)
		}
		r.pass(200 * time.Millisecond) // time to remove what it must not
		r.close()
		r.disks[1-absent] = r.disks[1-absent].Crash(1)
	}
	r.boot(bothDisks)
	if err := r.reopen(); err != nil {
		r.Fatalf("with %v, after a startup without disk %d: %v", before, absent, err)
	}
	r.verify()
	r.close()
}

// stop ends the engine and checks that it holds no memory.
func (r *moveRig) stop() {
	r.Helper()
	_ = r.step.Close(context.Background()) // fails after some faults
	if n := r.tail.InUseBytes() + r.cold.InUseBytes(); n != 0 || r.inFlight != 0 {
		r.Fatalf("after %d turns: %d bytes are in use and %d appends unanswered", r.turns, n, r.inFlight)
	}
}
