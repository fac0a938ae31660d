package native

// Progress reports let a client tell a slow connection from a dead one. A Ping cannot do that alone, because it waits
// behind the data in every buffer of the path. For a client that has sent Progress, the broker is heard if and only if
// the client's bytes arrive:
//
//   - While bytes arrive that get no response (part of a frame, or a Produce with acks 0), it pushes reports.
//   - While no requests arrive, it stops pushing records, which would hide that the other direction is dead.

import (
	"errors"
	"sync/atomic"
	"time"

	"ringlog/frontend"
	wire "ringlog/internal/nativewire"
)

const (
	// reportIntervalMax is below the time that a client gives a broker that has lost a leadership.
	reportIntervalMax  = 100 * time.Millisecond
	progressTimeoutMin = 8 * time.Millisecond
)

var progressReport = [][]byte{new(wire.Codec).AppendFrame(nil, wire.Header{Kind: wire.KindProgress}, &wire.Empty{})}

// progress is a session's state for progress reports.
type progress struct {
	// Used by the session's owner only.
	interval        time.Duration // zero until the client asks for reports
	unansweredSince time.Time     // of input that no response or report has followed; zero if there is none

	timeout     atomic.Int64 // the client's, as a time.Duration
	opened      time.Time    // set before timeout
	lastRequest atomic.Int64 // time.Duration since opened; Produce does not count
	holding     atomic.Bool  // the stream waits for a request
	unread      atomic.Bool  // a report is not written yet
}

func (s *session) enableProgress(h wire.Header, body []byte) error {
	var request wire.Progress
	if err := s.codec.Decode(body, &request); err != nil {
		return err
	}
	p, timeout := &s.progress, time.Duration(request.TimeoutMillis)*time.Millisecond
	if timeout <= 0 || p.interval != 0 {
		return errors.New("a connection takes one Progress request, with a positive timeout")
	}
	timeout = max(timeout, progressTimeoutMin)
	p.interval, p.opened = min(timeout/8, reportIntervalMax), time.Now()
	p.timeout.Store(int64(timeout))
	s.respond(h, &wire.Empty{}, nil)
	return nil
}

// ReceivedPart implements frontend.PartialReceiver.
func (s *session) ReceivedPart() {
	if s.progress.interval != 0 {
		s.noteUnanswered(time.Now())
	}
}

// noteUnanswered pushes a report if input has been arriving without a response for an interval.
func (s *session) noteUnanswered(now time.Time) {
	p := &s.progress
	switch {
	case p.interval == 0:
	case p.unansweredSince.IsZero():
		p.unansweredSince = now
	case now.Sub(p.unansweredSince) >= p.interval && !p.unread.Swap(true):
		p.unansweredSince = now
		s.pusher.Push(frontend.Reply{Parts: progressReport, Release: func() { p.unread.Store(false) }})
	}
}

// noteAnswered follows a Produce whose response will show the client that its bytes arrive.
func (p *progress) noteAnswered() { p.unansweredSince = time.Time{} }

// noteRequest follows any request other than Produce, and resumes a stream that was waiting for one.
func (s *session) noteRequest() {
	p := &s.progress
	if p.interval == 0 {
		return
	}
	p.lastRequest.Store(int64(time.Since(p.opened)))
	if p.holding.Swap(false) {
		s.stream.advance()
	}
}

// clientSilent reports whether the stream has to wait for noteRequest.
func (p *progress) clientSilent() bool {
	timeout := time.Duration(p.timeout.Load())
	if timeout == 0 {
		return false
	}
	last := p.lastRequest.Load()
	if time.Since(p.opened)-time.Duration(last) <= timeout/2 {
		return false
	}
	p.holding.Store(true)
	return p.lastRequest.Load() == last // otherwise noteRequest may have missed the flag
}
