package native

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func TestHandshakeNeedsVersion2(t *testing.T) {
	address, _, _ := startBroker(t)
	for version, want := range map[int16]string{1: "upgrade the client to Ringlog 0.3.0", 3: "upgrade the broker"} {
		greeting := encode(wire.KindHello, 0, &wire.Hello{Magic: wire.Magic, VersionMin: version, VersionMax: version})
		response, err := io.ReadAll(dial(t, address, greeting))
		if err != nil || !bytes.Contains(response, []byte(want)) {
			t.Fatalf("version %d: got %q, error %v", version, response, err)
		}
		if h, _ := wire.ParseHeader(response); h.Code != wire.CodeUnsupported {
			t.Errorf("version %d: got %+v", version, h)
		}
	}
}

func TestAcksNoneIsAnsweredOnlyOnFailure(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	p, c := wire.Partition{Topic: brokertest.CreateTopic(t, b, "t", 1, nil).ID}, newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	for _, test := range []struct {
		acks      int16
		partition int32
		want      wire.Code
	}{
		{0, 0, 0}, {0, 9, wire.CodeUnknownTopicID}, {2, 0, wire.CodeInvalidRequest},
	} {
		request := produceOf(wire.Partition{Topic: p.Topic, Number: test.partition}, nil)
		request.Acks = test.acks
		c.send(encode(wire.KindProduce, 1, request))
		if h := c.next(); h.Code != test.want || (h.Length == 0) != (test.want == 0) {
			t.Errorf("%+v: got %+v", test, h)
		}
	}
}

func TestSubscriptionEndsWithItsLeaderEpoch(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, "t", 1, nil)
	topic, _ := b.Topic([]byte("t"))
	s, epoch := &session{broker: b}, topic.Partitions[0].LeaderEpoch
	for subscribed, want := range map[int32]wire.Code{epoch: 0, wire.NoEpoch: 0, epoch + 1: wire.CodeNotLeader} {
		sub := &subscription{credit: 1, cursors: []cursor{{Position: wire.Position{Partition: wire.Partition{Topic: topic.ID}}, Source: wire.Source{LeaderEpoch: subscribed}}}}
		f := (&stream{session: s}).newFetch(sub)
		f.Parts[0].Bytes = 1 // as if it had waited, and found records after an election
		s.checkSources(f)
		if part := f.Parts[0]; codeOf(part.Err) != want || (part.Bytes == 0) != (want != 0) {
			t.Errorf("epoch %d: %d bytes, error %v", subscribed, part.Bytes, part.Err)
		}
		f.Release()
	}
}

func TestChangeLog(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	deleted := brokertest.CreateTopic(t, b, "a", 1, nil)
	brokertest.CreateTopic(t, b, "c", 1, nil)
	first := b.Image()
	log := newChangeLog(first)
	want := func(since uint64, complete uint8, names ...string) {
		t.Helper()
		if list := log.since(since); list.Complete != complete || !slices.Equal(list.Names, names) {
			t.Errorf("since %d: got %+v, want %v", since, list, names)
		}
	}
	brokertest.CreateTopic(t, b, "b", 1, nil)
	second := b.Image()
	if bits := log.advance(second); bits != topicBit("b") || log.advance(first) != 0 {
		t.Errorf("filter %x", bits)
	}
	if _, err := b.DeleteTopics(t.Context(), []meta.TopicID{deleted.ID}); err != nil {
		t.Fatal(err)
	}
	log.advance(b.Image())
	want(first.Index, 0, "a", "b")
	want(second.Index, 0, "a")
	want(first.Index-1, 1, "b", "c")
	want(0, 1, "b", "c")

	last := log.image
	for i := range changesMax {
		log.changes = append(log.changes, topicChange{last.Index, fmt.Sprint(i)})
	}
	log.advance(last.WithIndex(last.Index + 1))
	if want(second.Index, 1, "b", "c"); len(log.changes) > changesMax {
		t.Errorf("%d changes are kept", len(log.changes))
	}
	want(last.Index, 0)
}
