package cuttest

import (
	"fmt"
	"math/rand/v2"
	"time"

	"ringlog/engine/disk"
)

// aim says when the power is cut.
type aim struct {
	name    string
	matches func(*disk.Operation) bool // nil: by acts alone
	nth     int                        // of those that match
	late    int                        // how often the engine goes on after that
	acts    int                        // of one user, at the latest
	stalls  bool                       // the cut waits for the next writes, and interrupts them
}

func (a aim) String() string {
	if a.matches == nil {
		return fmt.Sprintf("%s: after %d acts", a.name, a.acts)
	}
	return fmt.Sprintf("%s: number %d, %d steps later", a.name, a.nth, a.late)
}

// kinds are the operations that cuts are aimed at: those that change names,
// extents and sizes, or make them durable.
var kinds = []disk.Kind{disk.Rename, disk.SyncDirectory, disk.Preallocate, disk.Flush, disk.SyncFilesystem,
	disk.Open, disk.Write, disk.Unlink, disk.ZeroRange, disk.MakeDirectory}

// actsMax is when a cut comes that its aim does not bring about. A time limit would leave a busy machine nothing to check.
const actsMax = 40

// drawAim returns the aim of the n-th cut under load: each kind in turn, with
// cuts at any time between them.
func drawAim(n int, dice *rand.Rand) aim {
	n %= len(kinds) + 2
	if n >= len(kinds) {
		return aim{name: "time", stalls: true, acts: 1 + dice.IntN(actsMax)}
	}
	a := aimAt(kinds[n])
	a.nth = 1 + dice.IntN(40)
	if dice.IntN(3) == 0 {
		a.nth = 1 + dice.IntN(5)
	}
	a.late = max(0, dice.IntN(5)-2)
	a.stalls = dice.IntN(2) == 0
	return a
}

func aimAt(kind disk.Kind) aim {
	a := aim{name: kind.String(), acts: actsMax}
	a.matches = func(op *disk.Operation) bool { return op.Kind == kind }
	if kind == disk.Open {
		a.name = "create"
		a.matches = func(op *disk.Operation) bool { return op.Kind == kind && op.Flags&disk.Create != 0 }
	}
	return a
}

// drawRecoveryAim aims at any operation of a start.
func drawRecoveryAim(dice *rand.Rand) aim {
	return aim{
		name: "any", nth: 1 + dice.IntN(60), stalls: dice.IntN(2) == 0,
		matches: func(op *disk.Operation) bool { return op.Kind != disk.Close },
	}
}

// wire stands between an engine and its disk and pulls the plug when an aim is
// reached: after the operation has finished and before the engine hears of it,
// or some steps later.
type wire struct {
	disk.Disk
	aim   aim
	count int
	pull  func()

	lie   disk.Kind // what it claims to have done, and has not
	liars []*disk.Operation

	late     *disk.Operation // a durable write that later ones overtake
	durables int
}

// Submit implements disk.Disk.
func (w *wire) Submit(op *disk.Operation) {
	if op.Kind == disk.Write && op.Flags&disk.Durable != 0 {
		if w.durables++; w.durables%2 == 0 && w.late == nil {
			w.late = op
			return
		}
	}
	if w.lie == 0 || op.Kind != w.lie && (w.lie != disk.Flush || op.Kind != disk.SyncFilesystem) {
		w.Disk.Submit(op)
		return
	}
	w.liars = append(w.liars, op)
	w.Disk.Wake()
}

// DurableWrites implements disk.Disk. A lying disk needs separate flushes to drop.
func (w *wire) DurableWrites() bool { return w.lie == 0 && w.Disk.DurableWrites() }

// InFlight implements disk.Disk.
func (w *wire) InFlight() int {
	if w.late != nil {
		return w.Disk.InFlight() + 1 // a lying disk has no durable writes
	}
	return w.Disk.InFlight() + len(w.liars)
}

// Wait implements disk.Disk.
func (w *wire) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	if idle := w.Disk.InFlight() == 0 && timeout != 0; idle && w.late != nil {
		w.Disk.Submit(w.late)
		w.late = nil
	}
	known := len(finished)
	finished, err := w.Disk.Wait(finished, timeout)
	for _, op := range w.liars {
		op.Err = nil
		finished = append(finished, op)
	}
	w.liars = w.liars[:0]
	if w.aim.matches == nil {
		return finished, err
	}
	for _, op := range finished[known:] {
		if op.Err == nil && w.aim.matches(op) {
			w.count++
		}
	}
	if w.count >= w.aim.nth {
		if w.aim.late == 0 {
			w.pull()
		}
		w.aim.late--
	}
	return finished, err
}
