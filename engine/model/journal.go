package model

// canBuild says whether a frame may be built: something waits, and the ring has
// a place for it that nobody needs.
func (m *machine) canBuild(s *State) bool {
	if s.head-s.from >= m.Slots || s.head > m.Frames || m.inFlight(s) >= m.Flights || s.slots[m.slot(s.head)].flying {
		return false
	}
	for l := range m.Logs {
		if s.logs[l].waits() {
			return true
		}
	}
	return false
}

func (m *machine) inFlight(s *State) uint8 {
	n := uint8(0)
	for i := range s.slots {
		if s.slots[i].flying && s.writes[i] != failedWrite {
			n++
		}
	}
	return n
}

// waits says whether a log has batches for the next frame.
func (g *log) waits() bool {
	return !g.direct && !g.fenced && g.cutting == notCutting && g.next > g.entered && g.alive() &&
		!(g.manifest.flying && g.manifest.flight.deleted)
}

// build makes a frame of everything that waits and submits it.
func (m *machine) build(s *State, write frameWrite) {
	f := frame{run: s.run, sequence: s.head, flushed: s.flushed}
	for l := range m.Logs {
		g := &s.logs[l]
		if !g.waits() {
			continue
		}
		f.entries[l] = entry{
			generation: g.manifest.visible().generation, first: g.entered, last: g.next, tag: g.tag, durable: m.durable(s, l),
		}
		g.entered = g.next
	}
	s.slots[m.slot(s.head)].submit(f)
	s.writes[m.slot(s.head)] = write
	s.head++
}

// frameDone completes the write of a frame. A durable write covers no other frame.
func (m *machine) frameDone(s *State, a Action) {
	switch i := m.slot(a.At); {
	case frameWrite(a.Choice) == failedWrite:
		s.writes[i] = failedWrite // it stays in flight for the disk: a crash may keep it, and no flush covers it
	case s.writes[i] == durableWrite:
		s.slots[i].replaced()
	default:
		s.slots[i].complete()
	}
	m.release(s, s.flushed)
}

// release raises flushed to a sequence, and then over the frames that their own writes have made durable.
func (m *machine) release(s *State, to uint8) {
	to = max(to, s.flushed) // durable writes can overtake a flush
	for sequence := to + 1; sequence < s.head; sequence++ {
		i := m.slot(sequence)
		var skippedBy rules
		switch {
		case s.writes[i] == failedWrite:
			skippedBy = releaseAfterFailure
		case s.slots[i].flying:
			skippedBy = releaseOutOfOrder
		case s.writes[i] == plainWrite:
			skippedBy = durableCoversEarlier
		default:
			to = sequence
			continue
		}
		if !m.Broken.breaks(skippedBy) {
			break
		}
	}
	for ; s.flushed < to; s.flushed++ {
		s.writes[m.slot(s.flushed+1)] = plainWrite // equal states must hash alike
	}
}

// flushTarget is the sequence up to which a flush submitted now makes frames
// durable: the write of each, and of every earlier one, has completed.
func (m *machine) flushTarget(s *State) uint8 {
	switch {
	case m.Broken.breaks(journalFlushCoversInFlight):
		return s.head - 1
	case m.Broken.breaks(releaseBehindHole):
		to := s.flushed
		for sequence := s.flushed + 1; sequence < s.head; sequence++ {
			if !s.slots[m.slot(sequence)].flying {
				to = sequence
			}
		}
		return to
	}
	return m.completedFrames(s)
}

func (m *machine) journalFlushed(s *State) {
	for i := range s.slots {
		s.slots[i].harden()
	}
	m.release(s, s.flushTo)
	s.flushTo = 0
	if m.Broken.breaks(journalFlushRaisesS) {
		for l := range m.Logs {
			g := &s.logs[l]
			g.safe = max(g.safe, m.completed(g))
		}
	}
}

// entersInFlight says whether a frame that is not flushed has an entry of the log.
func (m *machine) entersInFlight(s *State, l uint8) bool {
	for sequence := s.flushed + 1; sequence < s.head; sequence++ {
		if e := m.frameOf(s, sequence).entries[l]; e.first < e.last {
			return true
		}
	}
	return false
}

func (m *machine) canGoDirect(s *State, l uint8) bool {
	g := &s.logs[l]
	return !g.direct && g.next > g.entered && (m.Broken.breaks(anyWay|directDuringEntry) || !m.entersInFlight(s, l))
}

func (m *machine) canGoJournal(g *log) bool {
	return g.direct && boundary(g.submitted()) && (m.Broken.breaks(anyWay|backBeforeFlush) || g.submitted() <= g.safe)
}

// wantsCheckpoint says whether a checkpoint would free space or shorten a scan.
func (m *machine) wantsCheckpoint(s *State) bool {
	next, last := m.nextCheckpoint(s), &s.checkpoint.durable
	if next.from != last.from {
		return true
	}
	for l := range m.Logs {
		if next.logs[l].safe != last.logs[l].safe || next.logs[l].generation != last.logs[l].generation {
			return true
		}
	}
	return false
}

// nextCheckpoint is what a checkpoint says that is written now.
func (m *machine) nextCheckpoint(s *State) checkpoint {
	c := checkpoint{run: s.run, flushed: s.flushed}
	for l := range m.Logs {
		g := &s.logs[l]
		switch {
		case g.fenced:
			c.logs[l] = s.checkpoint.durable.logs[l]
		case !m.forgotten(g):
			c.logs[l] = checkpointLog{g.manifest.visible().generation, m.flushedEnd(g), m.durable(s, l)}
		}
	}
	for c.from = s.from; c.from < s.head && !m.needs(s, c.from); c.from++ {
	}
	return c
}

// flushedEnd is S as a checkpoint takes it.
func (m *machine) flushedEnd(g *log) uint8 {
	safe := m.safeNamed(g)
	if m.Broken.breaks(checkpointBeforeSync) {
		safe = max(safe, g.captured)
	}
	return safe
}

func (m *machine) forgotten(g *log) bool {
	if m.Broken.breaks(forgetAsked) {
		return g.manifest.latest().deleted
	}
	return !g.alive()
}

// needs says whether the segments of a log still need an entry of a frame.
func (m *machine) needs(s *State, sequence uint8) bool {
	for l := range m.Logs {
		g := &s.logs[l]
		e := m.frameOf(s, sequence).entries[l]
		if g.fenced || m.forgotten(g) || e.first == e.last || e.generation != g.manifest.visible().generation {
			continue
		}
		safe := m.flushedEnd(g)
		if m.Broken.breaks(fromByWritten) {
			safe = max(safe, m.completed(g))
		}
		if e.last > safe {
			return true
		}
	}
	return false
}
