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
	c.send(encode(wire.KindCredit, 99, &wire.Credit{})) // any request
	c.expect(wire.KindRecords, 3)
}
