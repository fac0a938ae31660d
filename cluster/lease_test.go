package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/cluster/controller"
	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

const leaseSessionTimeout = 9 * time.Second

// offlineNode returns a node that has a quorum but no listener and no goroutines of its own.
func offlineNode(t *testing.T, options raftctl.Options) *Node {
	options.ClusterID, options.Create = "abcdefghijklmnopqrstuw", true
	quorum, err := raftctl.Open(t.Context(), t.TempDir(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = quorum.Close() })
	n := &Node{began: time.Now(), ctx: t.Context(), options: Options{
		Self: peer.Identity{NodeID: options.NodeID}, HeartbeatInterval: 2 * time.Second, Controller: controller.Config{SessionTimeout: leaseSessionTimeout},
	}}
	n.quorum.Store(quorum)
	n.calls.init(n)
	return n
}

func mustPropose(t *testing.T, n *Node, command meta.Command) meta.Result {
	t.Helper()
	result, err := n.quorum.Load().Propose(t.Context(), command)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// registeredNode returns broker 1 of a cluster of one.
func registeredNode(t *testing.T) *Node {
	n := offlineNode(t, raftctl.Options{NodeID: 1})
	if err := n.quorum.Load().Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustPropose(t, n, meta.JoinCluster{ID: 1, PeerAddress: "a"})
	n.epoch.Store(mustPropose(t, n, meta.StartBroker{ID: 1}).(meta.StartBrokerResult).BrokerEpoch)
	return n
}

func TestLeaseFollowsHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		expect := func(want bool, when string) {
			t.Helper()
			if n.LeaseValid() != want {
				t.Fatalf("%s: the lease must be valid: %t", when, want)
			}
		}
		applying, stalled := errors.New("the broker still has its old roles"), false
		n.Serve(Services{Stalled: func() bool { return stalled }, AwaitIndex: func(context.Context, uint64) error {
			<-time.After(time.Second)
			return applying
		}})
		n.heartbeat()
		expect(false, "before the broker has applied the image")
		applying = nil
		sent := time.Now()
		n.heartbeat()
		expect(true, "after a heartbeat")
		<-time.After(time.Until(sent.Add(7 * time.Second)))
		expect(false, "seven seconds after sending a heartbeat")

		stalled = true
		n.heartbeat()
		if n.heartbeat() {
			t.Fatal("renewed with a stalled disk")
		}
		stalled = false
		n.heartbeat()
		if !n.heartbeat() {
			t.Fatal("not renewed after the disk has recovered")
		}
	})
}

func TestOnlyAnExpiryChangesTheLeaseGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		n.heartbeat()
		for pause, want := range map[time.Duration]bool{6 * time.Second: false, 8 * time.Second: true} {
			before := n.LeaseGeneration()
			<-time.After(pause)
			if !n.heartbeat() || (n.LeaseGeneration() != before) != want {
				t.Errorf("after %v: generation %d follows %d", pause, n.LeaseGeneration(), before)
			}
		}
	})
}

func TestHeartbeatsKeepUpWithAShorterTimeoutOfTheController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		n.options.HeartbeatInterval = 2 * leaseSessionTimeout
		go n.sendHeartbeats()
		for range 30 {
			if <-time.After(time.Second); !n.LeaseValid() {
				t.Fatal("the lease has expired")
			}
		}
	})
}

func TestBrokerLimitsALongLeaseBeforeTheFinalization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		n.options.HeartbeatInterval, n.options.Controller.SessionTimeout = 10*time.Minute, time.Hour
		if !n.heartbeat() || n.image().Finalized(meta.FeatureEarlyFencing) {
			t.Fatal("no lease from before the finalization")
		}
		if <-time.After(47 * time.Second); n.LeaseValid() {
			t.Fatal("the lease outlasts the longest timeout that the metadata records")
		}
		go n.sendHeartbeats()
		for range 120 {
			if <-time.After(time.Second); !n.LeaseValid() {
				t.Fatal("the heartbeats do not keep up with the limited lease")
			}
		}
	})
}

func TestReportOfAStalledDiskEndsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := registeredNode(t)
		n.heartbeat()
		applying, stalled, generation := errors.New("the broker still has its old roles"), true, n.LeaseGeneration()
		n.Serve(Services{Stalled: func() bool { return stalled }, AwaitIndex: func(context.Context, uint64) error { return applying }})
		for _, stalled = range []bool{true, false, false} {
			if n.heartbeat(); n.LeaseValid() {
				t.Errorf("stalled %t: the lease is valid", stalled)
			}
		}
		if applying = nil; !n.heartbeat() || !n.LeaseValid() || n.LeaseGeneration() == generation {
			t.Error("no new lease after the disk has recovered")
		}
	})
}

// raftMail collects raft messages, for the test to deliver one at a time.
type raftMail struct {
	sync.Mutex
	queue []raftLetter
}

type raftLetter struct {
	from int32
	raftctl.Message
}

type raftMailbox struct {
	mail *raftMail
	from int32
}

func (b raftMailbox) Send(messages []raftctl.Message) {
	b.mail.Lock()
	defer b.mail.Unlock()
	for _, m := range messages {
		b.mail.queue = append(b.mail.queue, raftLetter{b.from, m})
	}
}

func (m *raftMail) next() raftLetter {
	for ; ; <-time.After(10 * time.Millisecond) {
		synctest.Wait()
		m.Lock()
		if len(m.queue) > 0 {
			defer m.Unlock()
			letter := m.queue[0]
			m.queue = m.queue[1:]
			return letter
		}
		m.Unlock()
	}
}

func TestNewControllerGrantsNoLeaseFromAnOldImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mail raftMail
		var nodes []*Node
		for id := range int32(3) {
			nodes = append(nodes, offlineNode(t, raftctl.Options{NodeID: id, Voters: []int32{0, 1, 2}, Transport: raftMailbox{&mail, id}}))
		}
		down := int32(-1)
		deliverUntil := func(done func() bool) {
			for deadline := time.Now().Add(time.Minute); !done(); synctest.Wait() {
				if letter := mail.next(); letter.from != down && letter.To != down {
					_ = nodes[letter.To].quorum.Load().Receive(t.Context(), letter.Data)
				}
				if time.Now().After(deadline) {
					t.Fatal("the quorum makes no progress")
				}
			}
		}
		deliverUntil(func() bool { return nodes[0].image().ClusterID != "" && nodes[0].image().ControllerID >= 0 })
		first := nodes[nodes[0].image().ControllerID]
		register := func() controller.Heartbeat {
			done := make(chan meta.Result, 1)
			go func() {
				result, _ := first.quorum.Load().Propose(t.Context(), meta.StartBroker{ID: 7})
				done <- result
			}()
			deliverUntil(func() bool { return len(done) > 0 })
			return controller.Heartbeat{Process: controller.Process{ID: 7, Epoch: (<-done).(meta.StartBrokerResult).BrokerEpoch}, Applied: 1 << 40}
		}
		replaced, current := register(), register()
		down = first.id() // before the others learn that the second registration is committed
		deliverUntil(func() (granted bool) {
			for _, n := range nodes {
				if lease, _ := n.receiveHeartbeat(replaced); lease != 0 {
					t.Fatalf("node %d granted a lease to a replaced process", n.id())
				}
				lease, _ := n.receiveHeartbeat(current)
				granted = granted || lease != 0 && n != first
			}
			return granted
		})
		deliverUntil(func() bool { return first.image().ControllerID != first.id() })
		if lease, _ := first.receiveHeartbeat(current); lease != 0 {
			t.Error("a deposed controller granted a lease")
		}
	})
}
