package engine

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// TestFailedSwitchKeepsTheLog lets random events follow a move between two of three disks whose switch fails. The log must
// never open without an acknowledged record or be reported as unknown, and must return once the disks are healthy.
func TestFailedSwitchKeepsTheLog(t *testing.T) {
	for seed := range testenv.Volume[uint64](40, 3000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newSwitchWorld(t, seed)
			w.prepare(earlierMove(w.random.IntN(4)))
			w.moveWithFault(1)
			for range 5 + w.random.IntN(25) {
				w.event()
				w.turns(w.random.IntN(1 << w.random.IntN(9)))
			}
			if w.random.IntN(4) > 0 {
				w.heal()
			}
			w.restart(0)
			w.heal()
			w.step.Abandon()
			_, _ = w.tail.Close(), w.cold.Close() // thousands of pools exhaust the memory; an abandoned engine may still hold buffers
		})
	}
}

// The log's own disk returns while another one examines an old copy.
func TestDisksResolveAMoveInTurn(t *testing.T) {
	w := newSwitchWorld(t, 1)
	w.prepare(leftCompleteCopy)
	w.restart(1<<0 | 1<<2)
	w.spawn(2, func() { w.keep(2, crash.Fault{Kind: disk.ReadDirectory, Path: "*.future", Effect: crash.Hang}) })
	w.turns(500)
	w.spawn(0, func() { w.judge(w.reopenDisk(0, 0)) }) // the log is opened later
	w.turns(500)
	w.heal()
	w.step.Abandon()
}

func TestHungDiskHoldsUpNoOtherReopening(t *testing.T) {
	w := newSwitchWorld(t, 1)
	w.prepare(leftCompleteCopy)
	w.fail(0)
	w.fail(1)
	w.spawn(2, func() { w.keep(2, crash.Fault{Kind: disk.ReadDirectory, Path: "*.future", Effect: crash.Hang}) })
	w.turns(500)
	w.spawn(0, func() { w.keep(0) })
	w.until("the healthy disk", func() bool { return w.step.volumes[0].err() == nil })
	w.heal()
	w.step.Abandon()
}

// The target fails while it promotes the copy, and the rename takes effect.
func TestLatePromotionIsNoDuplicate(t *testing.T) {
	w := newSwitchWorld(t, 1)
	w.prepare(leftNothing)
	w.addFault(1, crash.Fault{Kind: disk.Rename, Path: "*.future", Err: syscall.EIO})
	w.move(1)
	w.turns(500)
	w.restart(1<<0 | 1<<1)
	w.keep(0)
	w.spawn(1, func() { w.keep(1, crash.Fault{Kind: disk.Rename, Path: "*.future", Effect: crash.Hang}) })
	w.turns(500)
	w.step.assigned.put(w.id, w.step.volumes[0]) // as after a startup, if only the source's checkpoint has the log
	w.fail(1)
	w.clearFaults()
	w.turns(50)
	w.disks[1] = w.disks[1].Kill(1)
	w.heal()
	w.step.Abandon()
}

// switchWorld is one log on three disks. Calls that wait run as coroutines, so that they interleave as the server's goroutines do.
type switchWorld struct {
	*disksRig
	random  *rand.Rand
	actors  [4]*switchActor // one for each disk, and one that opens the log
	current *switchActor
	absent  DiskSet // missing at startup
	acked   map[int64]record.Batch
	end     int64 // of the acknowledged records
	history []string
}

type switchActor struct {
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
	delay int // turns until it goes on
}

func newSwitchWorld(t *testing.T, seed uint64) *switchWorld {
	w := &switchWorld{disksRig: newDisksRig(t, 3, JournalBytesMin), random: rand.New(rand.NewPCG(seed, 0)), acked: map[int64]record.Batch{}}
	w.id, w.config = numbered(0), smallSegments
	tune, shards := w.tune, 1+w.random.IntN(2)
	w.tune = func(o *Options) {
		tune(o)
		o.NewStore = func() [16]byte {
			return [16]byte{1, byte(w.random.Uint32()), byte(w.random.Uint32()), byte(w.random.Uint32())}
		}
		for i := range o.Disks {
			if o.Disks[i].Shards, o.Disks[i].Reopenable = shards, true; w.absent.Has(i) {
				o.Disks[i].Err = syscall.ENOENT
			}
		}
	}
	t.Cleanup(func() {
		if w.stopActors(); t.Failed() {
			w.note("the end")
			t.Log("\n" + strings.Join(w.history, "\n"))
		}
	})
	w.boot()
	return w
}

func (w *switchWorld) boot() {
	w.start()
	w.step.drive = func() error {
		if a := w.current; a == nil {
			return w.step.Turn()
		} else if !a.yield(struct{}{}) {
			return ErrClosed
		}
		return nil
	}
}

// note adds an event to the history, with the log's directories on each disk.
func (w *switchWorld) note(what ...any) {
	var found []string
	for i, d := range w.disks {
		for _, name := range d.List() {
			if rest, ours := strings.CutPrefix(name, w.id.String()); ours && strings.HasSuffix(name, "/") {
				found = append(found, fmt.Sprint(i, ":", rest))
			}
		}
	}
	w.history = append(w.history, fmt.Sprintln(what...)+"\t"+strings.Join(found, " "))
}

func (w *switchWorld) spec() LogSpec {
	spec := numberedSpec(0)
	spec.Config = w.config
	return spec
}

// spawn starts f unless that actor is busy.
func (w *switchWorld) spawn(slot int, f func()) {
	if w.actors[slot] == nil {
		a := new(switchActor)
		a.next, a.stop = iter.Pull(func(yield func(struct{}) bool) { a.yield = yield; f() })
		w.actors[slot] = a
	}
}

func (w *switchWorld) stopActors() {
	for slot, a := range w.actors {
		if w.current, w.actors[slot] = a, nil; a != nil {
			a.stop()
		}
	}
	w.current = nil
}

func (w *switchWorld) turns(count int) {
	for range count {
		for slot, a := range w.actors {
			if a == nil {
				continue
			}
			if a.delay--; a.delay > 0 {
				continue
			}
			w.current = a
			if _, more := a.next(); !more {
				w.actors[slot] = nil
			} else if w.random.IntN(16) == 0 {
				a.delay = w.random.IntN(60)
			}
			w.current = nil
		}
		w.now, w.millis = w.now+5*time.Millisecond, w.millis+5
		if err := w.step.Turn(); err != nil {
			w.Fatal(err)
		}
	}
}

func (w *switchWorld) until(what string, condition func() bool) {
	for n := 0; !condition(); n++ {
		if w.turns(1); n == 20_000 {
			w.Fatalf("gave up waiting for %s", what)
		}
	}
}

func (w *switchWorld) awaitActors() {
	w.until("the calls", func() bool { return w.actors == [4]*switchActor{} })
}

func (*switchWorld) Consumed(*AppendGroup) {}

func (w *switchWorld) Answered(g *AppendGroup) {
	if a := &g.Appends[0]; a.Err == nil {
		if a.BaseOffset < w.end {
			w.Errorf("offset %d is acknowledged again", a.BaseOffset)
		}
		w.acked[a.BaseOffset], w.end = a.Batch, a.BaseOffset+2
	}
}

func (w *switchWorld) produce() {
	if l, open := w.step.Log(w.id); open && l.epochLead >= 0 {
		w.step.Append(&AppendGroup{Owner: w, Appends: []Append{{Log: l, Batch: batchOf(w.random.Uint64(), 2, 300, 1)}}})
	}
}

func (w *switchWorld) mustProduce() {
	end := w.end
	w.produce()
	w.until("an acknowledgement", func() bool { return w.end > end })
}

// earlierMove is what an earlier move has left on disk 2, which is then offline.
type earlierMove int

const (
	leftNothing earlierMove = iota
	leftSource
	leftPartialCopy
	leftCompleteCopy
)

// prepare creates the log on disk 0.
func (w *switchWorld) prepare(leftover earlierMove) {
	from, to := 0, 2
	if leftover == leftSource {
		from, to = 2, 0
	}
	l, err := w.step.CreateOn(w.Context(), w.spec(), from)
	if err != nil {
		w.Fatal(err)
	}
	w.open()
	if w.mustProduce(); leftover == leftNothing {
		return
	}
	w.move(to)
	w.until("the earlier move", func() bool {
		running := w.step.mover.running
		return l.Disk() == to || leftover == leftPartialCopy && running[0].copiedBytes.Load() > 0 || leftover == leftCompleteCopy && running[0].committing != nil
	})
	w.fail(2)
	w.until("the end of the earlier move", func() bool { return len(w.step.mover.running) == 0 })
	if w.random.IntN(2) == 0 {
		w.mustProduce()
	}
}

func (w *switchWorld) move(to int) { w.note("move to", to, w.step.MoveToDisk(w.id, to)) }

func (w *switchWorld) fail(index int) {
	w.note("fail", index)
	w.step.FailDisk(index, syscall.EIO)
}

// moveWithFault makes a rename of the switch, or its sync, fail or hang. After a failed sync, the next power cut or
// reopening decides whether the rename has happened.
func (w *switchWorld) moveWithFault(to int) {
	q := &w.step.mover
	w.move(to)
	for n := 0; n < 1000 && len(q.running) > 0 && q.running[0].committing == nil; n++ {
		w.turns(1)
	}
	if len(q.running) == 0 || q.running[0].committing == nil {
		return
	}
	from, to := q.running[0].from.index, q.running[0].to.index
	index, fault := from, crash.Fault{Kind: disk.Rename, Nth: 1, Err: syscall.EIO}
	switch w.random.IntN(5) {
	case 0: // the source is renamed back
		w.addFault(to, crash.Fault{Kind: disk.Rename, Nth: 1, Err: syscall.ENOSPC})
		fault.Nth = 2
	case 1, 2:
		index = to
	}
	if w.random.IntN(2) == 0 {
		fault.Kind, fault.Path = disk.SyncDirectory, "."
	}
	w.addFault(index, fault)
	if w.random.IntN(3) == 0 { // events happen during the switch
		w.addFault(from, crash.Fault{Kind: disk.SyncDirectory, Path: ".", Nth: 1, Effect: crash.Hang})
		w.reopen(3 - from - to)
	}
	w.turns(w.random.IntN(200))
}

func (w *switchWorld) addFault(index int, fault crash.Fault) {
	w.note("fault on", index, fault.Kind, fault.Nth, fault.Err)
	w.disks[index].AddFault(fault)
}

func (w *switchWorld) clearFaults() {
	w.note("clear faults")
	for _, d := range w.disks {
		d.ClearFaults()
	}
}

func (w *switchWorld) event() {
	switch index := w.random.IntN(3); w.random.IntN(16) {
	case 0, 1:
		w.fail(index)
	case 2, 3, 4:
		w.reopen(index)
	case 5:
		for i := range w.disks {
			w.fail(i)
			w.reopen(i)
		}
	case 6, 7, 8:
		w.spawn(3, w.open)
	case 9:
		w.produce()
	case 10:
		w.move(index)
	case 11:
		w.moveWithFault(index)
	case 12, 13:
		w.clearFaults()
	case 14: // background removals
		w.now += time.Second
		w.turns(50)
	case 15:
		w.restart(DiskSet(w.random.IntN(7)))
	}
}

// remount replaces a disk with what a power cut leaves of it, or the end of the process.
func (w *switchWorld) remount(index int) {
	if w.random.IntN(2) == 0 {
		w.disks[index] = w.disks[index].Crash(w.random.Uint64())
	} else {
		w.disks[index] = w.disks[index].Kill(w.random.Uint64())
	}
}

func (w *switchWorld) restart(absent DiskSet) {
	w.note("restart without", fmt.Sprintf("%03b", absent))
	w.stopActors()
	for i := range w.disks {
		w.remount(i)
	}
	w.step.Abandon()
	w.absent = absent
	w.boot()
}

// reopen starts to bring back a disk that is offline or asks for it. That may fail part-way.
func (w *switchWorld) reopen(index int) {
	var faults []crash.Fault
	switch w.random.IntN(4) {
	case 0: // other disks overtake this one while it resolves the move
		kind := []disk.Kind{disk.Rename, disk.ReadDirectory}[w.random.IntN(2)]
		faults = append(faults, crash.Fault{Kind: kind, Path: "*.future", Effect: crash.Hang})
	case 1:
		kind := []disk.Kind{disk.Rename, disk.SyncDirectory, disk.ReadDirectory, disk.Flush}[w.random.IntN(4)]
		faults = append(faults, crash.Fault{Kind: kind, Nth: 1 + w.random.IntN(4), Err: syscall.EIO})
	}
	w.spawn(index, func() { w.keep(index, faults...) })
}

// keep does what the server does for a disk.
func (w *switchWorld) keep(index int, faults ...crash.Fault) {
	e, ctx := w.step, w.Context()
	if cause := e.WriteFailure(ctx, index); cause != nil {
		w.note("suspend", index)
		e.SuspendDisk(index, cause)
	}
	if e.volumes[index].err() == nil || e.CloseDisk(ctx, index) != nil {
		return
	}
	w.remount(index)
	w.note("reopen", index)
	for _, fault := range faults {
		w.addFault(index, fault)
	}
	err := e.ReopenDisk(ctx, index, DiskOptions{})
	w.note("reopened", index, err)
	if at, known := e.DiskOf(w.id); err == nil && known && at == index {
		_, err := e.RecoverLog(ctx, index, w.spec())
		w.judge(err)
	}
	if w.judge(err); err == nil && w.step.drive() == nil {
		w.note("admit", index, e.AdmitDisk(index))
	}
}

// open opens the log if necessary, and leads it.
func (w *switchWorld) open() {
	l, open := w.step.Log(w.id)
	if !open {
		var err error
		l, err = w.step.Open(w.Context(), w.spec())
		w.note("open", err)
		if w.judge(err); err != nil {
			return
		}
	}
	_ = w.step.Lead(w.Context(), w.id, max(l.lastEpoch(), l.epochLead)+1) // its disk may fail
}

// judge checks the outcome of an attempt to open the log or a disk. A broker creates a log again that is unknown.
func (w *switchWorld) judge(err error) {
	if errors.Is(err, ErrUnknownLog) || errors.Is(err, ErrDuplicateLog) || errors.Is(err, ErrDiskOutdated) {
		w.Errorf("nothing was lost or restored, but: %v", err)
	}
	if l, open := w.step.Log(w.id); open && (l.next.offset < w.end || l.quarantine != nil) {
		w.Errorf("the log ends at %d, and %d was acknowledged; fence: %v", l.next.offset, w.end, l.quarantine)
	}
}

// heal ends all faults and expects the log back, with every acknowledged record.
func (w *switchWorld) heal() {
	w.clearFaults()
	w.until("the calls", func() bool {
		for _, d := range w.disks { // a reopening that has begun may still add one
			d.ClearFaults()
		}
		return w.actors == [4]*switchActor{}
	})
	w.until("the moves", func() bool { return len(w.step.mover.running) == 0 })
	for range 5 {
		for i := range w.disks {
			w.spawn(i, func() { w.keep(i) })
		}
		w.awaitActors()
		w.open()
		w.turns(10)
	}
	var open bool
	if w.log, open = w.step.Log(w.id); !open || w.log.usable() != nil {
		w.Fatalf("the log is not usable: %+v", w.step.mover.unresolved)
	}
	w.mustProduce()
	batches := w.readAll(0)
	for offset, want := range w.acked {
		if !slices.ContainsFunc(batches, func(b record.Batch) bool { return b.BaseOffset() == offset && b.CRC() == want.CRC() }) {
			w.Fatalf("the acknowledged batch at %d is lost", offset)
		}
	}
}
