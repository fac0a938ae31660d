package buffer

// Arena returns the pool's address range, so that its owner can set a memory policy. The bytes must not be accessed.
func (p *Pool) Arena() []byte { return p.arena.bytes }
