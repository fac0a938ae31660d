package share

// An accepted gap or another hole counts every unfinished offset when a fetch reaches it; in a compacted topic, only
// accepted gaps do. After "cluster accept-loss", the unused offsets up to the next billion do not count, unless both an
// unclean election and their deletion come before the next fetch. In a replicated log with several gaps, finished jobs
// in the later ones count too.

// Hole is a range of offsets whose records the log has lost.
type Hole struct{ First, Last int64 }

// lostWithin counts the used offsets from first to last that are in b.Holes.
func (p *Partition) lostWithin(b *Batch, first, last int64) int64 {
	count := overlap(b.Holes, first, last)
	for _, u := range p.Unused {
		count -= overlap(b.Holes, max(first, u.First), min(last, u.Last))
	}
	return count
}

// overlap counts the offsets from first to last that are in holes.
func overlap(holes []Hole, first, last int64) (count int64) {
	for _, h := range holes {
		count += max(min(h.Last, last)-max(h.First, first)+1, 0)
	}
	return count
}

// countLost counts unfinished records that can no longer be delivered.
func (p *Partition) countLost(count int64) {
	if count > 0 {
		p.lost += count
		p.Counts.Lost += count
		p.Touch()
	}
}

// Pass moves the position up to end, over a batch of that leader epoch without records, and counts nothing.
func (p *Partition) Pass(end int64, epoch int32) {
	if end > p.next {
		p.noteEpoch(epoch)
		p.next = end
		p.Touch()
	}
}
