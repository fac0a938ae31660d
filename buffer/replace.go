package buffer

// Replacing an exposed page takes a system call and a page fault, milliseconds in a virtual machine. A pool that is kept
// warm does both on another goroutine. When that falls behind, whoever releases a buffer does the work instead, so that
// memory comes back as fast as it is used.

const replacingBytesMax = 16 << 20

func (p *Pool) isExposed(b *Buffer) bool {
	pages := p.hugePagesOf(b)
	for i := range pages {
		if pages[i].exposed.Load() {
			return true
		}
	}
	return false
}

// replacingBytesMaxLocked bounds the memory that waits for replacement. It is 0 unless the pool is kept warm.
func (p *Pool) replacingBytesMaxLocked() int64 {
	return min(p.mu.warmth.aheadBytes, p.LimitBytes()/4, replacingBytesMax)
}

// WantsEarlyRelease reports whether a cache should release b, its next victim, now: its pages must be replaced before
// they can be used again, and little other memory is ready.
func (p *Pool) WantsEarlyRelease(b *Buffer) bool {
	if !p.isExposed(b) || p.warmFree() >= replacingBytesMax/2 {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.warmFree()+p.mu.replacingBytes < p.replacingBytesMaxLocked()/2
}

// queueReplacement reports whether it has passed a released buffer to replaceQueued.
func (p *Pool) queueReplacement(b *Buffer) bool {
	if !p.isExposed(b) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.replacingBytes+int64(len(b.memory)) > p.replacingBytesMaxLocked() {
		return false
	}
	p.mu.replacingBytes += int64(len(b.memory))
	p.mu.warmth.exposed <- b // has room for aheadBytes
	return true
}

func (p *Pool) replaceQueued(exposed <-chan *Buffer) {
	for b := range exposed {
		bytes := int64(len(b.memory))
		if _, reusable := p.replaceExposed(b); reusable {
			p.arena.touch(b.memory)
			p.free(b, false, bytes)
			continue
		}
		p.mu.Lock()
		p.mu.replacingBytes -= bytes
		p.mu.Unlock()
	}
}
