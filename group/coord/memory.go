package coord

// NeededBytes is the memory that counts against Options.HeldBytesMax. It leaves out reclaimable state, but at most
// HeldBytesMax of it, so that memory stays bounded while the owner cannot reclaim.
func (r *Runtime) NeededBytes() int64 {
	reclaimable := min(r.metrics.ReclaimableBytes.Load(), r.options.HeldBytesMax)
	return max(r.metrics.HeldBytes.Load()-reclaimable, 0)
}

func (r *Runtime) memory() Memory {
	return Memory{HeldBytes: r.metrics.HeldBytes.Load(), MaxBytes: r.options.HeldBytesMax, NeededBytes: r.NeededBytes()}
}

// measure asks the machine how much it holds.
func (p *partition) measure() {
	var reclaimable int64
	if reclaimer, ok := p.machine.(Reclaimer); ok {
		reclaimable = reclaimer.ReclaimableBytes()
	}
	p.hold(p.machine.HeldBytes(), reclaimable)
}

// hold updates the partition's share of the totals.
func (p *partition) hold(bytes, reclaimable int64) {
	if bytes == p.heldBytes && reclaimable == p.reclaimableBytes {
		return
	}
	w := p.worker
	allReclaimable := w.metrics.ReclaimableBytes.Add(reclaimable - p.reclaimableBytes)
	all := w.metrics.HeldBytes.Add(bytes - p.heldBytes)
	p.heldBytes, p.reclaimableBytes = bytes, reclaimable
	if all > w.options.HeldBytesMax && allReclaimable > 0 && w.options.Reclaim != nil {
		w.options.Reclaim()
	}
}
