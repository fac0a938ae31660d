package native

import (
	"time"

	"ringlog/frontend"
	wire "ringlog/internal/nativewire"
)

const (
	announcedPauseMin = 100 * time.Millisecond
	// unreadNoticesMax bounds the Throttled frames queued for a client that does not read.
	unreadNoticesMax = 8
)

func (s *session) chargeSince(began time.Time) {
	s.security.ChargeTime(s.clientID, time.Since(began))
	s.announceThrottle()
}

// announceThrottle keeps the client from taking a muted connection for a dead one.
func (s *session) announceThrottle() {
	pause := s.security.Throttle()
	if pause < announcedPauseMin || s.unreadNotices.Load() >= unreadNoticesMax {
		return
	}
	s.unreadNotices.Add(1)
	frame := new(wire.Codec).AppendFrame(nil, wire.Header{Kind: wire.KindThrottled}, &wire.Throttled{Millis: int32(pause.Milliseconds())})
	s.pusher.Push(frontend.Reply{Parts: [][]byte{frame}, Release: func() { s.unreadNotices.Add(-1) }})
}

// charge counts the fetched bytes, or removes them if other clients have used up the quota during the fetch.
func (t *stream) charge() {
	pause, ok := t.session.security.SpendFetch(t.session.clientID, t.push.fetch.Bytes())
	for i := 0; !ok && i < len(t.push.fetch.Parts); i++ {
		part := &t.push.fetch.Parts[i]
		part.Batches, part.Bytes, part.Aborted = nil, 0, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.throttle(pause)
}

// throttle pauses the stream. The connection is not muted, since each push would mute it again
// before its waiting requests were read. REQUIRES: t.mu.
func (t *stream) throttle(pause time.Duration) {
	if t.throttled = pause > 0; t.throttled {
		t.session.security.CountPause(pause)
		time.AfterFunc(pause, t.resume)
	}
}

func (t *stream) resume() {
	t.mu.Lock()
	t.throttled = false
	t.mu.Unlock()
	t.advance()
}

// paused reports whether the stream must not push now. REQUIRES: t.mu.
func (t *stream) paused() bool {
	err := t.session.security.Admit(false)
	if err != nil {
		go t.session.conn.Close(err)
	}
	if !t.throttled {
		t.throttle(t.session.security.FetchPause(t.session.clientID))
	}
	return t.throttled || err != nil || t.session.progress.clientSilent()
}
