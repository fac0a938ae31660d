package client

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

// fakeCluster serves the metadata of one partition. Broker "a" can freeze.
type fakeCluster struct {
	sync.Mutex
	live     []wire.Broker
	leader   int // position in live
	index    uint64
	frozen   bool
	watching map[net.Conn]string
}

func (f *fakeCluster) send(c net.Conn, address string, header wire.Header, m wire.Message) {
	if !f.frozen || address != "a" {
		go func() { _, _ = c.Write(new(wire.Codec).AppendFrame(nil, header, m)) }()
	}
}

func (f *fakeCluster) dial(_ context.Context, _, address string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		for request := new(frame); request.read(far) == nil; {
			f.Lock()
			var response wire.Message = &wire.Empty{}
			switch request.Kind {
			case wire.KindHello:
				response = &wire.Welcome{Version: wire.Version2}
			case wire.KindMetadata:
				f.watching[far] = address
				response = &wire.Metadata{ClusterID: "c", Index: f.index, Brokers: slices.Clone(f.live), Topics: []wire.Topic{{Name: "t", Leaders: []int32{f.live[f.leader].ID}}}}
			}
			f.send(far, address, wire.Header{Kind: request.Kind, ID: request.ID}, response)
			f.Unlock()
		}
	}()
	return near, nil
}

func TestClientLeavesAFencedBroker(t *testing.T) {
	for name, test := range map[string]struct{ frozen, loading, unfenced, restored bool }{
		"shutting down": {}, "frozen": {frozen: true}, "frozen during a load": {frozen: true, loading: true},
		"demoted": {unfenced: true}, "frozen and demoted": {frozen: true, unfenced: true}, "frozen after a restore": {frozen: true, restored: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeCluster{index: 100, live: []wire.Broker{{ID: 1, Address: "a"}, {ID: 2, Address: "b"}, {ID: 3, Address: "c"}}, watching: map[net.Conn]string{}}
			c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: f.dial})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			c.metadata.track("t")
			if err := c.metadata.loadTopic(t.Context(), "t"); err != nil {
				t.Fatal(err)
			}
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

			f.Lock()
			if f.index++; test.unfenced {
				f.leader = 1
			} else {
				f.live = f.live[1:]
			}
			for conn, address := range f.watching {
				f.send(conn, address, wire.Header{Kind: wire.KindChanged}, &wire.Changed{Index: f.index})
			}
			f.Unlock()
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
