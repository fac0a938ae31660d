package native

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/frontend"
	"ringlog/internal/base/limits"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) { ringlogtest.SmokeMain(m) }

const patience = 3 * time.Minute

var hello = &wire.Hello{Magic: wire.Magic, VersionMin: 1, VersionMax: 9, ClientID: "app"}

func encode(kind wire.Kind, id uint32, m wire.Message) []byte {
	return new(wire.Codec).AppendFrame(nil, wire.Header{Kind: kind, ID: id}, m)
}

func produceOf(p wire.Partition, value []byte) *wire.Produce {
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	b.Append(time.Now().UnixMilli(), nil, value)
	batch, _ := b.Build()
	return &wire.Produce{Partition: p, Acks: -1, Batch: batch}
}

// fakeConn runs a session without a network. Tests release replies themselves.
type fakeConn struct {
	frontend.Conn
	t       testing.TB
	pool    *buffer.Pool
	session frontend.Session
	replies chan frontend.Reply
	turns   int
}

func newFakeConn(t testing.TB, b *broker.Broker, pool *buffer.Pool) *fakeConn {
	c := &fakeConn{t: t, pool: pool, replies: make(chan frontend.Reply, 64)}
	c.session = New(Options{Broker: b, Memory: admission.New(1 << 20), FrameBytesMax: 1 << 20, Logger: slog.Default()}).NewSession(c)
	t.Cleanup(func() { c.session.Closed(nil) })
	c.send(encode(wire.KindHello, 0, hello))
	c.next()
	return c
}

func (c *fakeConn) Turn(func()) frontend.Turn  { c.turns++; return c }
func (c *fakeConn) Complete(r frontend.Reply)  { c.replies <- r }
func (c *fakeConn) Push(r frontend.Reply) bool { c.replies <- r; return true }
func (c *fakeConn) RemoteAddr() net.Addr       { return &net.TCPAddr{} }
func (c *fakeConn) Close(reason error)         { c.t.Errorf("connection closed: %v", reason) }

func (c *fakeConn) send(data []byte) {
	frame := c.pool.TryGet(len(data))
	_ = c.session.Receive(frame, frame.Bytes()[:copy(frame.Bytes(), data)])
}

// next returns the zero header for a turn that ends without a response.
func (c *fakeConn) next() wire.Header {
	reply := <-c.replies
	data := bytes.Join(reply.Parts, nil)
	if reply.Release != nil {
		reply.Release()
	}
	if len(data) == 0 {
		return wire.Header{}
	}
	h, err := wire.ParseHeader(data)
	if err != nil || h.Length != len(data) {
		c.t.Fatalf("invalid frame %x", data)
	}
	return h
}

func (c *fakeConn) expect(kind wire.Kind, id uint32) {
	c.t.Helper()
	if h := c.next(); h.Kind != kind || h.ID != id || h.Code != 0 {
		c.t.Fatalf("got %+v, want kind %d and ID %d", h, kind, id)
	}
}

// slowEngine holds back the first append.
type slowEngine struct {
	*brokertest.Engine
	held *engine.AppendGroup
}

func (e *slowEngine) Append(group *engine.AppendGroup) {
	if e.held == nil {
		e.held = group
		return
	}
	e.Engine.Append(group)
}

func TestSlowPartitionBlocksNoOther(t *testing.T) {
	store := &slowEngine{Engine: brokertest.NewEngine()}
	b, _ := brokertest.Start(t, store, brokertest.Options{})
	id, c := brokertest.CreateTopic(t, b, "t", 2, nil).ID, newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	c.send(encode(wire.KindProduce, 1, produceOf(wire.Partition{Topic: id}, nil)))
	c.send(encode(wire.KindProduce, 2, produceOf(wire.Partition{Topic: id, Number: 1}, nil)))
	c.expect(wire.KindProduce, 2)
	store.Engine.Append(store.held)
	c.expect(wire.KindProduce, 1)
}

func TestPushes(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	c.send(encode(wire.KindMetadata, 1, &wire.MetadataRequest{Topics: []string{"t"}}))
	c.expect(wire.KindMetadata, 1)
	p := wire.Partition{Topic: brokertest.CreateTopic(t, b, "t", 1, nil).ID}
	c.expect(wire.KindChanged, 0)
	for range 2 {
		c.send(encode(wire.KindProduce, 2, produceOf(p, nil)))
		c.expect(wire.KindProduce, 2)
	}
	c.send(encode(wire.KindSubscribe, 3, &wire.Subscribe{Credit: 1, Positions: []wire.Position{{Partition: p}}}))
	c.expect(wire.KindSubscribe, 3)
	c.expect(wire.KindRecords, 3)
	c.send(encode(wire.KindCredit, 99, &wire.Credit{Bytes: 1000}))
	c.send(encode(wire.KindPing, 4, &wire.Empty{}))
	c.expect(wire.KindPing, 4) // and no records: the credit is spent
	c.send(encode(wire.KindCredit, 3, &wire.Credit{Bytes: 1000}))
	c.expect(wire.KindRecords, 3)
}

// FuzzRequests checks that no request panics, and that each accepted one gets a well-formed response.
func FuzzRequests(f *testing.F) {
	b, _ := brokertest.Start(f, brokertest.NewEngine(), brokertest.Options{})
	id, pool := brokertest.CreateTopic(f, b, "t", 1, nil).ID, buffer.NewPool("fuzz", 8<<20)
	if _, err := b.FindGroupCoordinator(f.Context(), "g"); err != nil {
		f.Fatal(err)
	}
	p := wire.Partition{Topic: [16]byte([]byte("the id of topic."))}
	at := []wire.Position{{Partition: p}, {Partition: p, Offset: -7}, {}}
	offsets := &wire.GroupOffsets{Member: wire.Member{Group: "g", Epoch: -1}, Positions: at}
	withEpochs := &wire.GroupOffsetsV2{GroupOffsets: *offsets, Epochs: []int32{0, -7, 9}}
	for kind, m := range []wire.Message{
		wire.KindProduce: produceOf(p, nil), wire.KindMetadata: &wire.MetadataRequest{Topics: []string{"t", ""}},
		wire.KindListOffsets: &wire.ListOffsets{Positions: at}, wire.KindSubscribe: &wire.Subscribe{Credit: 99, Positions: at},
		wire.KindHeartbeat: &wire.Heartbeat{Member: wire.Member{Group: "h", ID: "m"}, Topics: []string{"t"}},
		wire.KindCommit:    offsets, wire.KindCommitted: offsets,
		wire.KindListTopics: &wire.ListTopics{Since: 1}, wire.KindEpochEnd: &wire.EpochEndRequest{Partitions: []wire.PartitionEpoch{{Partition: p}, {Epoch: -7}}},
		wire.KindSubscribeV2: &wire.SubscribeV2{Subscribe: wire.Subscribe{Credit: 99, Positions: at}, Rack: "r", Sources: []wire.Source{{}, {LeaderEpoch: -7}, {}}},
		wire.KindHeartbeatV2: &wire.HeartbeatV2{Heartbeat: wire.Heartbeat{Member: wire.Member{Group: "i", ID: "m"}}, InstanceID: "i", Pattern: "t.*"},
		wire.KindCommitV2:    withEpochs, wire.KindCommittedV2: withEpochs,
		wire.KindPrepareDelete: &wire.PrepareDelete{Name: "t"}, wire.KindDeleteTopic: &wire.DeleteTopic{Name: "t", ID: p.Topic}, // deletion is disabled
		wire.KindGroupSession:  &wire.DescribeGroup{Group: "g"},
		wire.KindCountDead:     &wire.CountDead{Group: "g"},
		wire.KindListDead:      &wire.ListDead{Group: "g", Partition: p, From: -7},
		wire.KindRedrive:       &wire.Redrive{Group: "g", Partition: p, Offsets: []int64{1, 0}},
		wire.KindRenewSession:  &wire.RenewSession{},
		wire.KindDescribeGroup: &wire.DescribeGroup{Group: "g"},
	} {
		if m != nil {
			f.Add(uint8(kind), new(wire.Codec).Append(nil, m))
		}
	}
	f.Fuzz(func(t *testing.T, kind uint8, body []byte) {
		data := append(make([]byte, wire.HeaderBytes), bytes.ReplaceAll(body, p.Topic[:], id[:])...)
		wire.Header{Length: len(data), Kind: wire.Kind(kind), ID: 5}.Put(data)
		c := newFakeConn(t, b, pool)
		if c.send(data); c.turns == 1 {
			return
		}
		if h := c.next(); h.ID != 5 && h != (wire.Header{}) && h.Kind != wire.KindChanged {
			t.Error("response has the wrong ID")
		}
	})
}

// socket is a raw connection to a real broker.
type socket struct {
	*testing.T
	net.Conn
}

func dial(t *testing.T, address string, frames ...[]byte) socket {
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(patience))
	c.Write(bytes.Join(frames, nil))
	return socket{t, c}
}

// await returns the next frame of a kind. The deadline starts again, so that it ends only a test that makes no progress.
func (s socket) await(kind wire.Kind) (h wire.Header, body []byte) {
	s.SetDeadline(time.Now().Add(patience))
	read := func(n int) []byte {
		b := make([]byte, n)
		if _, err := io.ReadFull(s, b); err != nil {
			s.Fatal(err)
		}
		return b
	}
	for h.Kind != kind {
		h, _ = wire.ParseHeader(read(wire.HeaderBytes))
		body = read(h.Length - wire.HeaderBytes)
	}
	return h, body
}

func (s socket) call(kind wire.Kind, request, response wire.Message) wire.Code {
	s.Write(encode(kind, 1, request))
	h, body := s.await(kind)
	if h.Code == 0 && new(wire.Codec).Decode(body, response) != nil {
		s.Fatalf("invalid response %x", body)
	}
	return h.Code
}

func startBroker(t *testing.T, flags ...string) (string, socket, wire.Partition) {
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{Flags: flags})
	s := dial(t, address, encode(wire.KindHello, 0, hello))
	var m wire.Metadata
	s.call(wire.KindCreateTopic, &wire.CreateTopic{Name: "t", Partitions: 1, ReplicationFactor: 1}, &wire.Changed{})
	s.call(wire.KindMetadata, &wire.MetadataRequest{Topics: []string{"t"}}, &m)
	return address, s, wire.Partition{Topic: m.Topics[0].ID}
}

func TestBadFramesStoreNothing(t *testing.T) {
	address, healthy, p := startBroker(t)
	greeting, valid := encode(wire.KindHello, 0, hello), encode(wire.KindProduce, 1, produceOf(p, nil))
	claim := func(kind wire.Kind, length int) []byte {
		b := make([]byte, wire.HeaderBytes)
		wire.Header{Length: length, Kind: kind}.Put(b)
		return b
	}
	for name, frames := range map[string][][]byte{
		"HTTP":              {[]byte("GET / HTTP/1.1\r\n\r\n")},
		"no handshake":      {},
		"wrong magic":       {encode(wire.KindHello, 0, &wire.Hello{VersionMax: 1})},
		"future version":    {encode(wire.KindHello, 0, &wire.Hello{Magic: wire.Magic, VersionMin: 99, VersionMax: 99})},
		"oversized hello":   {claim(wire.KindHello, 1<<20)},
		"short length":      {greeting, claim(wire.KindPing, 3)},
		"oversized produce": {greeting, claim(wire.KindProduce, 128<<20)},
		"oversized control": {greeting, claim(wire.KindMetadata, 2<<20)},
		"truncated produce": {greeting, claim(wire.KindProduce, wire.HeaderBytes)},
	} {
		if _, err := io.ReadAll(dial(t, address, append(frames, valid)...)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: connection stays open", name)
		}
	}
	corrupt := produceOf(p, []byte("value"))
	corrupt.Batch[len(corrupt.Batch)-2]++
	var stored wire.Produced
	got := [...]wire.Code{
		healthy.call(wire.KindProduce, corrupt, nil), healthy.call(200, &wire.Empty{}, nil),
		healthy.call(wire.KindMetadata, &wire.Credit{Bytes: -1}, nil), healthy.call(wire.KindProduce, produceOf(p, nil), &stored),
	}
	if got != [...]wire.Code{wire.CodeCorrupt, wire.CodeUnsupported, wire.CodeInvalidRequest, 0} || stored.BaseOffset != 0 {
		t.Errorf("codes %d, first valid record at offset %d", got, stored.BaseOffset)
	}
}

// More than the broker's memory is produced while a frame is half written, so its rest comes from disk.
func TestStalledSubscriberResumes(t *testing.T) {
	address, producer, p := startBroker(t, "--memory", "128MiB")
	subscriber := dial(t, address, encode(wire.KindHello, 0, hello))
	subscriber.call(wire.KindSubscribe, &wire.Subscribe{Credit: 1 << 30, Positions: []wire.Position{{Partition: p}}}, &wire.Empty{})
	const count = 140
	for i := range count {
		if code := producer.call(wire.KindProduce, produceOf(p, bytes.Repeat([]byte{byte(i)}, 1_000_000)), &wire.Produced{}); code != 0 {
			t.Fatal(code)
		}
		subscriber.Write(encode(wire.KindPing, 9, &wire.Empty{})) // responses must not split a frame
	}
	for offset := int64(0); offset < count; {
		if _, body := subscriber.await(wire.KindRecords); len(body) > 0 {
			batch, _, _ := new(wire.Codec).NextSection(body, &wire.Section{})
			if err := record.Check(batch); err != nil || record.Batch(batch).BaseOffset() != offset {
				t.Fatalf("wrong batch at offset %d: %v", offset, err)
			}
			offset++
		}
	}
}

func TestSubscribedPartitionsAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.NativeSubscriptions, 1)
	var p Protocol
	p.subscribed.Store(subscribedMax)
	var request wire.SubscribeV2
	request.Positions = make([]wire.Position, subscribedFree+1)
	if _, err := p.newSubscription(1, &request); !errors.Is(err, wire.CodeUnavailable) {
		t.Errorf("got %v, want %v", err, wire.CodeUnavailable)
	}
}

func TestControlRequestsAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.NativeRequests, 1)
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	c.session.(*session).controls.Add(controlsMax)
	c.send(encode(wire.KindMetadata, 1, &wire.MetadataRequest{}))
	if h := c.next(); h.Code != wire.CodeUnavailable {
		t.Errorf("got %+v, want %v", h, wire.CodeUnavailable)
	}
	c.send(encode(wire.KindPing, 2, &wire.Empty{}))
	if len(c.replies) == 0 {
		t.Error("a Ping was not answered within Receive")
	}
	c.expect(wire.KindPing, 2)
}

// laggingNode is a broker.Currency that is never current.
type laggingNode struct{ waited bool }

func (n *laggingNode) Current() bool { return false }

func (n *laggingNode) AwaitCurrent(context.Context) error {
	n.waited = true
	return nil
}

func TestLoginWaitsForMissedMetadata(t *testing.T) {
	node := new(laggingNode)
	defaults, _ := meta.NewDefaults(nil)
	b := broker.New(broker.Options{
		Engine: brokertest.NewEngine(), Controller: brokertest.NewController(), NewReplica: func(string) engine.Replica { return nil },
		Defaults: defaults, Cluster: &broker.Cluster{Currency: node},
	})
	c := newFakeConn(t, b, buffer.NewPool("test", 4<<20))
	c.send(encode(wire.KindAuthenticate, 1, &wire.Authenticate{Mechanism: "PLAIN"}))
	if c.next(); !node.waited {
		t.Error("the login was checked against outdated users")
	}
}
