package engine

import (
	"bytes"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
)

// Nothing says that the last commit exists once its header is destroyed. It can only lie in a gap: the blocks without an
// intact frame where the next frame would begin. A gap usually has the rest of a frame from an earlier lap, or zeros.

// gap is a range of a ring's file, without its trailing zeros.
type gap struct{ from, to int64 }

// gapFinder collects the gaps during a scan.
type gapFinder struct {
	gaps []gap
	open bool // the scan is in the last gap
}

func (g *gapFinder) begin(at int64) {
	g.end()
	g.gaps, g.open = append(g.gaps, gap{at, at}), true
}

func (g *gapFinder) end() {
	if last := len(g.gaps) - 1; g.open && g.gaps[last].from == g.gaps[last].to {
		g.gaps = g.gaps[:last]
	}
	g.open = false
}

// skip adds the block at the start of data to the open gap.
func (g *gapFinder) skip(at int64, data []byte) {
	if g.open && bytes.Count(data[:plan.BlockBytes], []byte{0}) < plan.BlockBytes {
		g.gaps[len(g.gaps)-1].to = at + plan.BlockBytes
	}
}

// headerlessFrame is a frame in a gap.
type headerlessFrame struct {
	journal.Frame
	first bool // at the start of its gap, where an earlier lap cannot have left it
}

// mayPrecede reports whether the frame after f would still be needed.
func (r *ring) mayPrecede(f *journal.Frame) bool {
	next := *f
	next.Sequence++
	return !r.isStale(&next)
}

// readGaps finds the frames without a header. window is a buffer.
func (r *ring) readGaps(j *job, file disk.File, found *gapFinder, window []byte) error {
	found.end()
	for _, g := range found.gaps {
		data := window[:min(int64(len(window)), g.to-g.from)]
		if err := j.readPieces(file, data, g.from); err != nil {
			return err
		}
		for _, f := range journal.FindHeaderless(data) {
			r.headerless = append(r.headerless, headerlessFrame{f.Clone(), f.Position == 0})
		}
	}
	return nil
}

// rescuedAs reports whether journal.Rescue has read the same frame to its end.
func (f *headerlessFrame) rescuedAs(rescued journal.Frame) bool {
	if rescued.Len() == 0 {
		return false
	}
	_, own, _ := f.At(f.Len() - 1)
	_, last, _ := rescued.At(rescued.Len() - 1)
	return bytes.HasSuffix(own, last)
}

// takeCorrupt keeps the intact batches of frames with a corrupt or missing header.
func (m *merging) takeCorrupt(rescued []journal.Frame, headerless []headerlessFrame) {
	m.takeIntact(rescued)
	for _, f := range headerless {
		if slices.ContainsFunc(rescued, f.rescuedAs) {
			continue
		}
		for k := range f.Len() {
			if e, _, _ := f.At(k); m.mayExist(e.LogID) {
				m.of(e.LogID).tail.addIntact(&f.Frame, k)
			} else if batches, _ := f.Intact(k); f.first && len(batches) > 0 { // the id may be corrupt, or the log new
				m.unassigned = append(m.unassigned, mergeEntry{Entry: e, data: batches, whole: true})
			}
		}
	}
}
