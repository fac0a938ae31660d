package engine

import (
	"bytes"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// Nothing says that the last commit exists once its header is destroyed. It can only lie in a gap: the blocks without an
// intact frame where the next frame would begin. A gap usually has the rest of a frame from an earlier lap, or zeros.

// gap is a range of a ring's file, with at most one trailing block of zeros.
type gap struct{ from, to int64 }

// gapFinder collects the gaps during a scan.
type gapFinder struct {
	gaps []gap
	open bool // the scan is in the last gap
	used bool // and its last block was not all zeros
}

func (g *gapFinder) begin(at int64) {
	g.end()
	g.gaps, g.open = append(g.gaps, gap{at, at}), true
}

func (g *gapFinder) end() {
	if last := len(g.gaps) - 1; g.open && g.gaps[last].from == g.gaps[last].to {
		g.gaps = g.gaps[:last]
	}
	g.open, g.used = false, false
}

// skip adds the block at the start of data to the open gap.
func (g *gapFinder) skip(at int64, data []byte) {
	if !g.open {
		return
	}
	used := bytes.Count(data[:plan.BlockBytes], []byte{0}) < plan.BlockBytes
	if used || g.used { // a table can end with zeros
		g.gaps[len(g.gaps)-1].to = at + plan.BlockBytes
	}
	g.used = used
}

// mayPrecede reports whether the frame after f would still be needed.
func (r *ring) mayPrecede(f *journal.Frame) bool {
	next := *f
	next.Sequence++
	return !r.isStale(&next)
}

// firstNeeded returns where the checkpoint has the first needed frame, in a file of that size.
func (r *ring) firstNeeded(size int64) int64 {
	return segment.RingHeadBytes + r.checkpoint.FromPosition%(size-segment.RingHeadBytes)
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
			r.headerless = append(r.headerless, f.Clone())
		}
	}
	return nil
}

// endsLike reports whether journal.Rescue has read the same frame as f to its end.
func endsLike(f, rescued *journal.Frame) bool {
	if rescued.Len() == 0 {
		return false
	}
	_, own, _ := f.At(f.Len() - 1)
	_, last, _ := rescued.At(rescued.Len() - 1)
	return bytes.HasSuffix(own, last)
}

// takeCorrupt keeps the intact batches of frames with a corrupt or missing header.
func (m *journalReplay) takeCorrupt(rescued, headerless []journal.Frame) {
	m.takeIntact(rescued)
	for i := range rescued {
		m.corrupt = m.corrupt || rescued[i].Verified() // a torn table cannot be restored
	}
	for _, f := range headerless {
		if !slices.ContainsFunc(rescued, func(other journal.Frame) bool { return endsLike(&f, &other) }) {
			m.takeHeaderless(&f)
		}
	}
}

// takeHeaderless leaves out what an earlier lap has written: entries that are checkpointed, and those of deleted logs.
// An unknown log id may also be corrupt, but only if no later lap has overwritten the start of the frame.
func (m *journalReplay) takeHeaderless(f *journal.Frame) {
	_, _, startIntact := f.At(0)
	k := &m.shard.checkpointer
	for n := range f.Len() {
		e, _, _ := f.At(n)
		if i, known := k.find(e.LogID); known && (e.Gen < k.loaded[i].Gen || e.Gen == k.loaded[i].Gen && e.LastOffset < k.loaded[i].Durable) {
			continue
		}
		if m.mayExist(e.LogID) {
			m.of(e.LogID).tail.addIntact(f, n)
		} else if batches, _ := f.Intact(n); startIntact && len(batches) > 0 {
			m.unassigned = append(m.unassigned, replayEntry{Entry: e, data: batches, whole: true})
		}
	}
}
