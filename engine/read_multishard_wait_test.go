package engine

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/test/kit/testenv"
)

// parkAtEnd starts a read at the high watermarks, which must wait.
func (r *rig) parkAtEnd(logs []*Log, bound Bound, wait time.Duration) (*Read, *int) {
	r.Helper()
	read, done := joint(logs, 1, wait)
	for i, l := range logs {
		read.Parts[i].Offset, read.Parts[i].Bound = l.highWatermark, bound
	}
	r.step.Read(read)
	if r.settle(); *done != 0 {
		r.Fatal("the read does not wait")
	}
	return read, done
}

func TestJoinedReadSeesAppendWhileItParks(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	for _, s := range r.step.shards { // the lead is woken after the first check of the logs, before they know the read
		s.inbox.sleep()
		s.inbox.wake = func() {
			r.settle()
			r.appendTo(1, 100, logs[1])
		}
	}
	read, done := joint(logs, 1, time.Hour)
	r.step.Read(read)
	if r.settle(); *done != 1 || read.Parts[1].Bytes == 0 {
		t.Fatalf("%d responses, %d bytes", *done, read.Parts[1].Bytes)
	}
	read.Release()
}

func TestJoinedReadReportsChanges(t *testing.T) {
	ctx := context.Background()
	for name, c := range map[string]struct {
		change func(r *rig, l *Log) error
		want   error
	}{
		"truncated": {func(r *rig, l *Log) error { return r.step.Truncate(ctx, l.id, 0) }, ErrOffsetOutOfRange},
		"deleted":   {func(r *rig, l *Log) error { return r.step.Delete(ctx, l.id) }, ErrClosed},
		"moved": {func(r *rig, l *Log) error {
			err := r.step.Move(ctx, l.id, 2)
			r.appendTo(2, 100, l)
			return err
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r, logs := shardsRig(t, 3, 2)
			r.appendTo(1, 100, logs...)
			read, done := r.parkAtEnd(logs, BoundCommitted, time.Hour)
			if err := c.change(r, logs[1]); err != nil {
				t.Fatal(err)
			}
			for n := 1; n <= 3; n++ { // parked before the change, then started after it
				if n > 1 {
					read.BytesMin = n - 1
					r.step.Read(read)
				}
				r.settle()
				if p := &read.Parts[1]; *done != n || !errors.Is(p.Err, c.want) || (p.Bytes > 0) != (c.want == nil) {
					t.Fatalf("read %d: %d responses, %d bytes, %v", n, *done, p.Bytes, p.Err)
				}
				if p := &read.Parts[0]; p.Err != nil || p.Frontiers != logs[0].frontiers() {
					t.Fatalf("read %d, idle part: %+v, %v", n, p.Frontiers, p.Err)
				}
				read.Release()
			}
			r.close()
		})
	}
}

func TestJoinedReadWaitsForStableOffset(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	read, done := r.parkAtEnd(logs, BoundStable, time.Hour)
	logs[1].setUnstable(0)
	if r.appendTo(1, 100, logs[1]); *done != 0 {
		t.Fatal("an open transaction ends the wait")
	}
	logs[1].setUnstable(-1)
	if s := logs[1].shard; s.idle() || s.sleepFor(-1) != 0 {
		t.Error("the shard would sleep before it resumes the read")
	}
	if r.settle(); *done != 1 || read.Parts[1].Bytes == 0 {
		t.Fatalf("%d responses, %d bytes", *done, read.Parts[1].Bytes)
	}
	read.Release()
}

// While a new start offset is being stored, the published state shows records that the shard does not serve.
func TestJoinedReadWaitsIfReadyPartIsEmpty(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	r.appendTo(1, 100, logs[1])
	logs[1].start = 1
	read, done := joint(logs, 1, time.Hour)
	r.step.Read(read)
	if r.settle(); *done != 0 {
		t.Fatal("the read does not wait")
	}
	logs[1].startDurable = 1
	logs[1].startMoved()
	if r.settle(); *done != 1 || !errors.Is(read.Parts[1].Err, ErrOffsetOutOfRange) {
		t.Fatalf("%d responses, %v", *done, read.Parts[1].Err)
	}
}

func TestJoinedReadsKeepTheirDeadlines(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	waits := []time.Duration{5, 6, 1, 2, 4, 3}
	done := make([]*int, len(waits))
	for i, wait := range waits {
		_, done[i] = r.parkAtEnd(logs, BoundCommitted, wait*time.Second)
	}
	for range waits {
		r.pass(time.Second)
		for i, wait := range waits {
			if (*done[i] == 1) != (wait*time.Second <= r.now) {
				t.Fatalf("at %v, read %d has %d responses", r.now, i, *done[i])
			}
		}
	}
}

func TestJoinedReadDoesNotWaitAfterHasten(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	if err := r.step.Hasten(context.Background()); err != nil {
		t.Fatal(err)
	}
	read, done := joint(logs, 1, time.Hour)
	r.step.Read(read)
	if r.settle(); *done != 1 {
		t.Fatalf("%d responses", *done)
	}
}

// With one log per shard, a joined read takes the same bytes as a read on one shard.
func TestJoinedReadLimitsMatchOneShard(t *testing.T) {
	const parts = 8
	run := func(shards int) (results [][parts]int) {
		r, logs := instantRig(t, shards, parts)
		random := rand.New(rand.NewPCG(1, 2))
		for range 4 {
			for _, l := range logs {
				r.appendTo(1, 20+random.IntN(500), l)
			}
		}
		read, _ := joint(logs, 0, 0)
		for range testenv.Volume(250, 1000) {
			read.BytesMax = random.IntN(6000)
			for i, n := range random.Perm(parts) {
				p := &read.Parts[i]
				p.Log, p.Offset, p.BytesMax = logs[n], random.Int64N(6), random.IntN(1500)
			}
			r.step.Read(read)
			r.settle()
			var result [parts]int
			for i := range result {
				if result[i] = read.Parts[i].Bytes; read.Parts[i].Err != nil {
					result[i] = -1
				}
			}
			results = append(results, result)
			read.Release()
		}
		return results
	}
	want := run(1)
	for i, got := range run(parts) {
		if got != want[i] {
			t.Fatalf("read %d has %v bytes, want %v", i, got, want[i])
		}
	}
}

// sleepingDisk is an instantDisk for a shard with a thread.
type sleepingDisk struct {
	instantDisk
	idle noDisk
}

func (d *sleepingDisk) Wake() { d.idle.Wake() }

func (d *sleepingDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if d.InFlight() == 0 {
		return d.idle.Wait(finished, timeout)
	}
	return d.instantDisk.Wait(finished, timeout)
}

// Each round races reads with the only appends that can end them, so a lost wake-up hangs the test.
func TestJoinedReadsLoseNoWakeUp(t *testing.T) {
	open := func() (disk.Disk, error) { return &sleepingDisk{idle: noDisk{make(chan struct{}, 1)}}, nil }
	e, logs := threadedWith(t, Options{OpenDisk: open, Shards: 8}, 12)
	size := len(batchOf(1, 1, 20, 1))
	bytesMin, canceled := []int{1, size, 2 * size, 3 * size}, 3
	reads := make([]*Read, len(bytesMin))
	var round sync.WaitGroup
	for i := range reads {
		reads[i], _ = joint(logs, bytesMin[i], time.Hour)
		reads[i].Done = func(*Read) { round.Done() }
	}
	random, w := rand.New(rand.NewPCG(1, 2)), &waiter{answered: make(chan struct{}, 1)}
	for n := range testenv.Volume(200, 1000) {
		w.consumed.Store(0)
		w.Owner, w.Appends = w, w.Appends[:0]
		for range 2 {
			w.Appends = append(w.Appends, Append{Log: logs[random.IntN(len(logs))], Batch: batchOf(1, 1, 20, 1)})
		}
		round.Add(len(reads))
		for i, read := range reads {
			if i == n%len(reads) {
				e.Append(&w.AppendGroup)
			}
			round.Go(func() {
				if e.Read(read); i == canceled {
					e.Cancel(read)
				}
			})
		}
		round.Wait()
		<-w.answered
		for i, read := range reads {
			bytes := 0
			for k, l := range logs {
				bytes += read.Parts[k].Bytes
				read.Parts[k].Offset = l.Frontiers().HighWatermark
			}
			if read.Release(); bytes < read.BytesMin && i != canceled {
				t.Fatalf("round %d: %d bytes, want %d", n, bytes, read.BytesMin)
			}
		}
	}
	if parked := e.Metrics().ParkedReads; parked != 0 {
		t.Errorf("%d reads are parked", parked)
	}
}

func TestJoinedReadExpiresAfterDiskIsReopened(t *testing.T) {
	r := newDisksRig(t, 1, 0)
	r.start()
	read, done := r.parkAtEnd(r.openLogs(2), BoundCommitted, time.Second)
	r.step.SuspendDisk(0, errors.New("injected"))
	r.closeDisk(0)
	if r.settle(); *done != 1 || !errors.Is(errors.Join(read.Parts[0].Err, read.Parts[1].Err), ErrDiskOffline) {
		t.Fatalf("%d responses: %v, %v", *done, read.Parts[0].Err, read.Parts[1].Err)
	}
	if err := r.reopenDisk(0, 2); err != nil {
		t.Fatal(err)
	}
	for i, l := range r.openLogs(2) {
		read.Parts[i].Log = l
	}
	r.step.Read(read) // relies on the timer of the first read
	if r.pass(time.Second); *done != 2 {
		t.Fatalf("%d responses", *done)
	}
	r.close()
}

// A read starts at each turn of a move.
func TestJoinedReadFollowsMovingLog(t *testing.T) {
	r := newDisksRig(t, 2, 0)
	r.start()
	logs := r.openLogs(2)
	r.mustWrite(logs...)
	started, done := 0, 0
	r.step.drive = func() error {
		for _, bytesMin := range []int{1, 500} {
			read, _ := joint([]*Log{logs[1], logs[0]}, bytesMin, time.Hour)
			read.Done = func(*Read) {
				if done++; read.Parts[0].Bytes == 0 || read.Parts[1].Err != nil {
					t.Errorf("%d bytes, %v", read.Parts[0].Bytes, read.Parts[1].Err)
				}
				read.Release()
			}
			started++
			r.step.Read(read)
		}
		return r.step.Turn()
	}
	if err := r.step.Move(t.Context(), logs[0].id, logs[0].shard.number^1); err != nil {
		t.Fatal(err)
	}
	r.step.drive = r.step.Turn
	if r.settle(); done != started {
		t.Fatalf("%d of %d reads have a response", done, started)
	}
	r.close()
}

func TestJoinedReadIsCanceledBeforeItWaits(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	read, done := r.parkAtEnd(logs, BoundCommitted, time.Hour)
	r.step.Cancel(read)
	r.settle()
	read.state.joined.wait() // as if Cancel had come just after the decision to wait
	if r.settle(); *done != 2 {
		t.Fatalf("%d responses", *done)
	}
}

// A shard resumes a read of a log that is routed to it, but that it has not been told to expect yet.
func TestJoinedReadIsNotServedAheadOfItsLog(t *testing.T) {
	r, logs := instantRig(t, 2, 2)
	read, done := r.parkAtEnd(logs, BoundCommitted, time.Hour)
	from, to := logs[0].shard, logs[1].shard
	read.state.joined.stop(to)
	read.Parts[0].Offset = -1
	r.step.redirect(&moving{log: logs[0], to: to}, from, &call{run: func(*job) error { return nil }, ended: make(chan struct{})})
	if to.joins.resumeWoken(); *done != 0 {
		t.Fatal("the shard has read a log of another shard")
	}
}

func TestJoinedReadReroutesUnsentLeg(t *testing.T) {
	r, logs := shardsRig(t, 3, 2)
	r.appendTo(1, 100, logs...)
	read, done := joint(logs, 1, time.Hour)
	r.step.Read(read)
	first := logs[0].shard.inbox.take(nil)[0] // delayed until the other log has moved
	if err := r.step.Move(t.Context(), logs[1].id, 2); err != nil {
		t.Fatal(err)
	}
	logs[0].shard.inbox.send(first)
	if r.settle(); *done != 1 || read.Parts[0].Bytes == 0 || read.Parts[1].Bytes == 0 {
		t.Fatalf("%d responses, %d and %d bytes", *done, read.Parts[0].Bytes, read.Parts[1].Bytes)
	}
	read.Release()
	if r.close(); r.tail.InUseBytes() != 0 {
		t.Errorf("%d bytes are still in use", r.tail.InUseBytes())
	}
}

func TestJoinedReadEndsWithItsLead(t *testing.T) {
	r, logs := instantRig(t, 3, 2)
	read, done := r.parkAtEnd(logs, BoundCommitted, time.Hour)
	lead := read.state.lead
	if err := r.step.Move(t.Context(), lead.logs.front().id, 2); err != nil {
		t.Fatal(err)
	}
	if lead.end(); *done != 1 {
		t.Fatalf("%d responses", *done)
	}
}
