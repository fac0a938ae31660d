package mirror

import "time"

// contactAgeMax is how long after the last response the source's end counts as known.
const contactAgeMax = 10 * time.Second

// progress measures how far one partition is behind its source.
type progress struct {
	sourceStart, sourceEnd int64
	contactAt              time.Time
	// The log has everything that the source had at syncedAt. Committing target moves syncedAt to targetAt.
	syncedAt, targetAt time.Time
	target             int64

	bytes int64 // fetched since sampledAt
	// gain is by how many records a second the lag shrinks.
	gain, bytesPerSecond float64
	sampledAt            time.Time
	sampledLag           int64
}

// observe takes a fetch response. committed is the local high watermark.
func (p *progress) observe(now time.Time, sourceStart, sourceEnd, committed int64, bytes int) {
	p.settle(committed)
	p.sourceStart, p.sourceEnd, p.contactAt = sourceStart, sourceEnd, now
	if p.targetAt.IsZero() {
		p.target, p.targetAt = sourceEnd, now
		p.settle(committed)
	}
	lag, elapsed := p.lag(committed), now.Sub(p.sampledAt)
	if p.bytes += int64(bytes); elapsed < time.Second {
		return
	}
	p.gain, p.bytesPerSecond = 0, 0
	if elapsed < 6*contactAgeMax {
		p.gain, p.bytesPerSecond = float64(p.sampledLag-lag)/elapsed.Seconds(), float64(p.bytes)/elapsed.Seconds()
	}
	p.sampledAt, p.sampledLag, p.bytes = now, lag, 0
}

func (p *progress) settle(committed int64) {
	if !p.targetAt.IsZero() && committed >= p.target {
		p.syncedAt, p.targetAt = p.targetAt, time.Time{}
	}
}

func (p *progress) lag(committed int64) int64 {
	return max(p.sourceEnd-max(committed, p.sourceStart), 0)
}
