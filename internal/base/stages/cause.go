package stages

import "time"

// Cause is something that a request waits for.
type Cause uint8

// The causes. Package stalls describes them.
const (
	Unattributed Cause = iota
	Device
	JournalFull
	SegmentSpace
	LogChange
	ShardBlocked
	ShardBusy
	CPU
	Throttled
	GC
	Memory
	Quota
	Follower
	Socket
	EarlierRequest
	Decompression
	Coordinator
	// Causes is the number of causes.
	Causes
)

// Span is a period with one cause. Its times are readings of Now.
type Span struct {
	From, To time.Duration
	Cause    Cause
}

// Timeline keeps the latest spans. It is not safe for concurrent use.
type Timeline struct {
	spans []Span // a ring, once it has timelineSpans
	added int
}

const timelineSpans = 2048

// Add appends a span, without the part that precedes the end of the last one.
func (t *Timeline) Add(s Span) {
	if t.added > 0 {
		last := t.at(t.added - 1)
		if s.From = max(s.From, last.To); s.From == last.To && s.Cause == last.Cause {
			last.To = max(last.To, s.To)
			return
		}
	}
	if s.To <= s.From {
		return
	}
	if t.added < timelineSpans {
		t.spans = append(t.spans, s)
	} else {
		*t.at(t.added) = s
	}
	t.added++
}

func (t *Timeline) at(i int) *Span { return &t.spans[i%timelineSpans] }

// Between appends the spans that overlap a period to dst, in order.
func (t *Timeline) Between(dst []Span, from, to time.Duration) []Span {
	i := t.added
	for i > t.added-len(t.spans) && t.at(i-1).To > from {
		i--
	}
	for ; i < t.added && t.at(i).From < to; i++ {
		dst = append(dst, *t.at(i))
	}
	return dst
}
