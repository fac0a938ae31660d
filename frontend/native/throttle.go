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

// charge pauses the stream while it is over its quota. The connection is not muted,
// since each push would mute it again before its waiting requests were read. REQUIRES: t.mu.
func (t *stream) charge(bytes int) {
	pause := t.session.security.ChargePush(t.session.clientID, bytes)
	if t.throttled = pause > 0; t.throttled {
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
	return t.throttled || err != nil
}
