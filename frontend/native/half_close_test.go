package native

import (
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/frontend"
	wire "ringlog/internal/nativewire"
)

func TestEndOfInputEndsSubscriptionAndAcquires(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	p := wire.Partition{Topic: brokertest.CreateTopic(t, b, "t", 1, nil).ID}
	c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	c.send(encode(wire.KindSubscribe, 1, &wire.Subscribe{Positions: []wire.Position{{Partition: p}}}))
	c.expect(wire.KindSubscribe, 1)
	s := c.session.(*session)
	var earlier, later bool
	s.queue.supersede(func() { earlier = true })
	if c.session.(frontend.InputEnder).InputEnded(); !earlier || s.stream.current != nil {
		t.Errorf("Acquire interrupted: %t; subscription: %v", earlier, s.stream.current)
	}
	if s.queue.supersede(func() { later = true }); !later {
		t.Error("a later Acquire waits")
	}
}
