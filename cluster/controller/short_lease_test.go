package controller

import "testing"

func TestOnlyALaterGrantUndoesAFencing(t *testing.T) {
	s := newPingScene(t)
	var l ShortLease
	for _, c := range []struct {
		fenced, grant uint64
		valid         bool
	}{{0, 10, true}, {11, 10, false}, {0, 10, false}, {0, 12, true}, {11, 0, true}, {13, 0, false}} {
		s.now += PingInterval
		r := s.begin(&l, 0)
		l.Receive(s.now, r, 2, Pong{Term: testTerm, Fenced: c.fenced})
		if l.Receive(s.now, r, 1, Pong{Term: testTerm, Grant: c.grant}) != 0 {
			l.Resume(r)
		}
		if valid := s.now < l.Expiry(); valid != c.valid {
			t.Errorf("%+v: valid is %t", c, valid)
		}
	}
}
