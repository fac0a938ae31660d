package engine

import "slices"

// Recovered is what New took over from the commit journals of the last run.
type Recovered struct {
	Records int64 // that the segments lacked, and have now
	// Witnessed: every checkpoint and every journal of that run was there to be read. Then a log of which something durable is missing
	// is poisoned, but for what the last commit before the end had (docs/applications/durability.md).
	Witnessed bool
	// SetAside says that the journals had intact batches which no log got. They may have been acknowledged.
	SetAside bool
	// Suspicious says that a crash alone does not explain all of those batches. See TornTail.Interrupted.
	Suspicious bool
}

// Recovered says what New recovered. Safe for use by any goroutine.
func (e *Engine) Recovered() Recovered { return e.recovered }

// recovered sums up what was merged. REQUIRES: run is at its end.
func (m *journalReplay) recovered() (r Recovered) {
	r.SetAside, r.Suspicious = m.setAside, m.suspicious
	for _, g := range m.logs {
		r.Records += g.records
	}
	r.Witnessed = m.witnessed()
	return r
}

// witnessed is Recovered.Witnessed for one disk. Accepted log ends stand for a journal that an earlier startup could not read.
func (m *journalReplay) witnessed() bool {
	return len(m.rings) > 0 && !m.boot.accepting && !m.boot.zeroed && !slices.ContainsFunc(m.rings, func(ring *ring) bool { return ring.headless || ring.truncated || !ring.known }) &&
		!slices.ContainsFunc(m.boot.checkpoints, func(c bootCheckpoint) bool { return c.damaged || !slices.Contains(m.boot.rings, c.shard) })
}
