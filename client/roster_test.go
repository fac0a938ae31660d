package client

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

// fakeCluster serves the metadata of two partitions. The first live broker leads the second. Broker "a" can freeze.
type fakeCluster struct {
	sync.Mutex
	live     []wire.Broker
	leader   int // position in live
	index    uint64
	frozen   bool
	watching map[net.Conn]string
	lag      map[string]uint64 // of a broker's index
	readTime time.Duration     // of a Produce
	produced int
	received map[string]int // Produce requests, by broker
}

func (f *fakeCluster) send(c net.Conn, address string, header wire.Header, m wire.Message) {
	if !f.frozen || address != "a" {
		go func() { _, _ = c.Write(new(wire.Codec).AppendFrame(nil, header, m)) }()
	}
}

func (f *fakeCluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		for request := new(frame); request.read(far) == nil; {
			if request.Kind == wire.KindProduce { // like a socket buffer, it loses the request if the connection closes
				f.change(func() { f.received[address]++ })
				if address != "a" || pacing.Sleep(ctx, f.readTime) == nil {
					f.change(func() { f.produced++ })
				}
				continue
			}
			f.Lock()
			var response wire.Message = &wire.Empty{}
			switch request.Kind {
			case wire.KindHello:
				response = &wire.Welcome{Version: wire.Version}
			case wire.KindInitProducer:
				response = &wire.Producer{}
			case wire.KindMetadata:
				f.watching[far] = address
				response = &wire.Metadata{ClusterID: "c", Index: f.index - f.lag[address], Brokers: slices.Clone(f.live), Topics: []wire.Topic{
					{Name: "t", BatchBytesMax: 1 << 20, Leaders: []int32{f.live[f.leader].ID, f.live[0].ID}},
				}}
			}
			f.send(far, address, wire.Header{Kind: request.Kind, ID: request.ID}, response)
			f.Unlock()
		}
	}()
	return near, nil
}

func (f *fakeCluster) change(apply func()) {
	f.Lock()
	defer f.Unlock()
	apply()
}

func (f *fakeCluster) announce(apply func()) {
	f.change(func() {
		apply()
		f.index++
		for conn, address := range f.watching {
			f.send(conn, address, wire.Header{Kind: wire.KindChanged}, &wire.Changed{Index: f.index})
		}
	})
}

func dialFakeCluster(t *testing.T) (*fakeCluster, *Client) {
	f := &fakeCluster{index: 100, received: map[string]int{}, live: []wire.Broker{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}, {ID: 3, Address: "c"}}, watching: map[net.Conn]string{}}
	c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: f.dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.metadata.hold("t")
	if err := c.metadata.loadTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	return f, c
}

func TestClientLeavesAFencedBroker(t *testing.T) {
	for name, test := range map[string]struct{ frozen, loading, unfenced, restored bool }{
		"shutting down": {}, "frozen": {frozen: true}, "frozen during a load": {frozen: true, loading: true},
		"demoted": {unfenced: true}, "frozen and demoted": {frozen: true, unfenced: true}, "frozen after a restore": {frozen: true, restored: true},
		"frozen and demoted during a load": {frozen: true, loading: true, unfenced: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, c := dialFakeCluster(t)
			if test.restored {
				f.Lock()
				f.index = 1
				f.Unlock()
				<-time.After(2 * metadataMaxAge)
			}
			old, _ := c.conns.get("a")
			<-time.After(time.Second)
			f.Lock()
			f.frozen = test.frozen
			f.Unlock()
			if test.loading {
				c.metadata.refreshSoonFrom("a")
			}
			synctest.Wait()

			f.announce(func() {
				if test.unfenced {
					f.leader = 1
				} else {
					f.live = f.live[1:]
				}
			})
			<-time.After(time.Second)
			if leader := c.metadata.current.Load().leader(wire.Partition{}); leader != "b" || old.failed() != test.frozen {
				t.Errorf("%s: the leader is %q; connection to the old one closed: %t", name, leader, old.failed())
			}
		})
	}
}

func TestRosterTellsARestoreFromAnOutdatedResponse(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string
		overtaken     bool
	}{"restore": {"a", "a", false}, "lagging broker": {"b", "a", false}, "load balancer": {"seed", "seed", false}, "overtaken": {"a", "a", true}} {
		var m metadataCache
		m.init(nil, nil)
		asked, brokers := m.origin.Load(), []wire.Broker{{Address: "a"}, {Address: "b"}}
		if m.updateRoster(&wire.Metadata{Index: 9, Brokers: brokers}, c.first, asked); !c.overtaken {
			asked = m.origin.Load()
		}
		if accepted := m.updateRoster(&wire.Metadata{Index: 5, Brokers: brokers[:1]}, c.second, asked); accepted != (name == "restore") {
			t.Errorf("%s: accepted: %t", name, accepted)
		}
	}
}

func TestAcksNoneKeepsASlowConnectionToALeader(t *testing.T) {
	for name, test := range map[string]struct {
		partitions []int32
		closed     bool
	}{
		"written": {partitions: []int32{1}}, "a moved partition waits": {partitions: []int32{1, 0}},
		"it leads nothing": {partitions: []int32{1, 0}, closed: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, c := dialFakeCluster(t)
			f.readTime = time.Second
			p, err := c.NewProducer(t.Context(), ProducerConfig{Acks: AcksNone, ManualPartition: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range test.partitions {
				if err := p.ProduceAsync(t.Context(), Record{Topic: "t", Partition: n}, nil); err != nil {
					t.Fatal(err)
				}
				<-time.After(time.Millisecond)
			}
			old, _ := p.conns.get("a")
			f.announce(func() {
				if f.leader = 1; test.closed {
					slices.Reverse(f.live)
				}
			})
			<-time.After(3 * time.Second)
			f.Lock()
			defer f.Unlock()
			if old.failed() != test.closed || !test.closed && f.produced != len(test.partitions) {
				t.Errorf("%s: %d records arrived; connection closed: %t", name, f.produced, old.failed())
			}
		})
	}
}

func TestAcksNonePartitionLeavesABlockedConnection(t *testing.T) {
	for name, test := range map[string]struct {
		partitions []int32 // the broker blocks after the first batch, and the second is being written
		moved      int
	}{
		"being written": {[]int32{1, 0, 0}, 1}, "buffered": {[]int32{1, 1, 0, 1}, 1}, "both": {[]int32{0, 0, 0, 1, 0}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, c := dialFakeCluster(t)
			f.readTime = 2 * time.Second
			p, err := c.NewProducer(t.Context(), ProducerConfig{Acks: AcksNone, ManualPartition: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range test.partitions {
				if err := p.ProduceAsync(t.Context(), Record{Topic: "t", Partition: n}, nil); err != nil {
					t.Fatal(err)
				}
				<-time.After(time.Millisecond)
			}
			f.announce(func() { f.leader = 1 })
			<-time.After(time.Second)
			var moved, produced int
			f.change(func() { moved = f.received["b"] })
			err = p.Flush(t.Context())
			<-time.After(10 * time.Second)
			if f.change(func() { produced = f.produced }); err != nil || moved != test.moved || produced != len(test.partitions) {
				t.Errorf("%s: the new leader got %d batches at once, and %d arrived in all: %v", name, moved, produced, err)
			}
		})
	}
}

func TestClientFollowsARestoreOnOtherBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := dialFakeCluster(t)
		<-time.After(time.Second)
		if err := c.metadata.refreshFrom(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		f.announce(func() { f.index, f.frozen, f.live = 1, true, f.live[1:] })
		for _, want := range []string{"a", "b"} {
			<-time.After(metadataMaxAge - time.Second)
			if leader := c.metadata.current.Load().leader(wire.Partition{}); leader != want {
				t.Errorf("the leader is %q, want %q", leader, want)
			}
		}
	})
}

func TestClientNeverPrefersALaggingBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c := dialFakeCluster(t)
		f.change(func() { f.index, f.lag = 101, map[string]uint64{"b": 1} })
		if err := c.metadata.refreshFrom(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		for range 60 {
			if <-time.After(time.Second); c.metadata.refreshFrom(t.Context(), "b") == nil {
				t.Fatal("accepted outdated metadata")
			}
		}
	})
}

func TestSlowLoadIsAbandonedOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m metadataCache
		m.init(nil, nil)
		asked := ""
		err := m.inTurn(t.Context(), "a", func(ctx context.Context, address string) error {
			asked += address
			m.origin.Store(&rosterOrigin{address: string(min(address[0]+1, 'd')), index: 1})
			pacing.Sleep(ctx, time.Second)
			return ctx.Err()
		})
		if err != nil || asked != "ab" {
			t.Errorf("asked the brokers %q: %v", asked, err)
		}
	})
}
