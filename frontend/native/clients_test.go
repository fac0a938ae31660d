package native

import (
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/broker/clientmetrics"
	"ringlog/buffer"
	wire "ringlog/internal/nativewire"
)

func TestClientsAreListed(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	p := wire.Partition{Topic: brokertest.CreateTopic(t, b, "t", 1, nil).ID}
	list := func() []clientmetrics.Client {
		return clientmetrics.Merge(map[int32]clientmetrics.Listing{1: b.ListClients("")}, true).Clients
	}
	t.Run("connected", func(t *testing.T) {
		c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
		if got := list(); len(got) != 0 {
			t.Errorf("after the handshake alone: %+v", got)
		}
		request := produceOf(p, []byte("value"))
		c.send(encode(wire.KindProduce, 1, request))
		c.expect(wire.KindProduce, 1)
		request.Partition.Number = 9
		c.send(encode(wire.KindProduce, 2, request))
		c.next()
		c.send(encode(wire.KindSubscribe, 3, &wire.Subscribe{Credit: 1, Positions: []wire.Position{{Partition: p}}}))
		c.expect(wire.KindSubscribe, 3)
		c.expect(wire.KindRecords, 3)
		got := list()
		if len(got) != 1 || got[0].ClientID != hello.ClientID || got[0].Software != "ringlog-native" || got[0].Figures().Role != "producer" {
			t.Fatalf("got %+v", got)
		}
		if m := got[0].Measured; *m.BatchBytes != float64(len(request.Batch)) || m.ProduceErrors != 1 || m.ProduceSeconds == nil || m.FetchSeconds == nil {
			t.Errorf("measured %+v", m)
		}
	})
	if got := list(); len(got) != 0 {
		t.Errorf("after the connection closed: %+v", got)
	}
}
