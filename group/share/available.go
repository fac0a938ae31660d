package share

// Available estimates how many records from that offset on could be acquired now, and stops counting at limit. It
// cannot know which of the new offsets are markers, aborted or behind their key. The readable log ends at end.
func (p *Partition) Available(from, end, limit int64) int64 {
	if _, ok := p.Want(from, end); !ok {
		return 0
	}
	var count int64
	if p.admits() {
		count = max(min(end-p.next, p.room()), 0)
	}
	for i := p.search(from); i < len(p.runs) && count < limit; i++ {
		if r := &p.runs[i]; p.eligible(r) {
			count += r.size()
		}
	}
	return min(max(count, 1), limit)
}
