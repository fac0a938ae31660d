package native

import (
	"testing"
	"time"

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	wire "ringlog/internal/nativewire"
)

// expectNothing checks that no frame precedes the response to a Ping.
func (c *fakeConn) expectNothing() {
	c.t.Helper()
	c.send(encode(wire.KindPing, 99, &wire.Empty{}))
	c.expect(wire.KindPing, 99)
}

func TestProgressReports(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	p, c := wire.Partition{Topic: brokertest.CreateTopic(t, b, "t", 1, nil).ID}, newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	s := c.session.(*session)
	receiveSlowly := func() {
		s.progress.unansweredSince = time.Now().Add(-time.Second)
		s.ReceivedPart()
	}
	receiveSlowly()
	c.expectNothing() // older clients do not know reports

	c.send(encode(wire.KindProgress, 1, &wire.Progress{TimeoutMillis: 3600_000}))
	c.expect(wire.KindProgress, 1)
	receiveSlowly()
	receiveSlowly() // adds none while the first is unread
	c.expect(wire.KindProgress, 0)
	c.expectNothing()

	unanswered := produceOf(p, nil)
	unanswered.Acks = 0
	s.progress.unansweredSince = time.Now().Add(-time.Second)
	c.send(encode(wire.KindProduce, 2, unanswered))
	c.expect(wire.KindProgress, 0)
	c.expect(0, 0)

	s.progress.unansweredSince = time.Now().Add(-time.Second)
	c.send(encode(wire.KindProduce, 3, produceOf(p, nil)))
	c.expect(wire.KindProduce, 3)
	s.ReceivedPart() // the response has done the report's job
	c.expectNothing()
}

func TestStreamWaitsForASilentClient(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	p, c := wire.Partition{Topic: brokertest.CreateTopic(t, b, "t", 1, nil).ID}, newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	s := c.session.(*session)
	c.send(encode(wire.KindProgress, 1, &wire.Progress{TimeoutMillis: 3600_000}))
	c.expect(wire.KindProgress, 1)
	for range 2 {
		c.send(encode(wire.KindProduce, 2, produceOf(p, make([]byte, 2000))))
		c.expect(wire.KindProduce, 2)
	}
	c.send(encode(wire.KindSubscribe, 3, &wire.Subscribe{Credit: 1, Positions: []wire.Position{{Partition: p}}}))
	c.expect(wire.KindSubscribe, 3)
	c.expect(wire.KindRecords, 3)

	s.progress.lastRequest.Store(int64(-time.Hour))
	grant := encode(wire.KindCredit, 3, &wire.Credit{Bytes: 1 << 20})
	if err := s.credit(wire.Header{ID: 3}, grant[wire.HeaderBytes:]); err != nil || !s.progress.holding.Load() {
		t.Fatalf("the stream does not wait: %v", err)
	}
	c.send(encode(wire.KindPing, 99, &wire.Empty{})) // any request; a Credit would resume the stream by itself
	if first, second := c.next().Kind, c.next().Kind; first != wire.KindRecords && second != wire.KindRecords {
		t.Errorf("got frames of the kinds %d and %d", first, second)
	}
}

// progressSession returns a session that has asked for reports.
func progressSession(t *testing.T, timeoutMillis int32) (*session, *fakeConn) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	c.send(encode(wire.KindProgress, 1, &wire.Progress{TimeoutMillis: timeoutMillis}))
	c.expect(wire.KindProgress, 1)
	return c.session.(*session), c
}

func TestInvalidProgressIsRejected(t *testing.T) {
	valid := new(wire.Codec).Append(nil, &wire.Progress{TimeoutMillis: 1000})
	repeated, _ := progressSession(t, 1000)
	for name, body := range map[string][]byte{"zero": {0, 0, 0, 0}, "negative": {255, 0, 0, 0}, "too long": append(valid, 0), "repeated": valid} {
		s := newFakeConn(t, repeated.broker, buffer.NewPool("test", 4<<20)).session.(*session)
		if name == "repeated" {
			s = repeated
		}
		if s.enableProgress(wire.Header{}, body) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestReportsKeepTheirInterval(t *testing.T) {
	for timeoutMillis, interval := range map[int32]time.Duration{1: time.Millisecond, 400: 50 * time.Millisecond, 10_000: 100 * time.Millisecond} {
		s, c := progressSession(t, timeoutMillis)
		began := time.Now()
		for step := range time.Duration(10) { // a report follows every second step after the first
			s.noteUnanswered(began.Add(step * interval / 2))
			if due := step > 0 && step%2 == 0; due != (len(c.replies) == 1) {
				t.Fatalf("timeout %d ms: %d reports at step %d", timeoutMillis, len(c.replies), step)
			} else if due {
				c.expect(wire.KindProgress, 0)
			}
		}
	}
}

func TestClientIsSilentAfterHalfItsTimeout(t *testing.T) {
	s, _ := progressSession(t, 3600_000)
	for quiet, want := range map[time.Duration]bool{20 * time.Minute: false, 40 * time.Minute: true} {
		s.progress.lastRequest.Store(int64(-quiet))
		if s.progress.clientSilent() != want {
			t.Errorf("after %v: silent: %t", quiet, !want)
		}
	}
}

func TestOlderClientGetsNoReportsAndNoPause(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	s := c.session.(*session)
	s.progress.unansweredSince = time.Now().Add(-time.Second)
	s.noteUnanswered(time.Now()) // as for a Produce with acks 0
	s.progress.opened = time.Now().Add(-time.Hour)
	if len(c.replies) > 0 || s.progress.clientSilent() {
		t.Errorf("%d reports; silent: %t", len(c.replies), s.progress.clientSilent())
	}
}
