package cluster

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"ringlog/cluster/controller"
	"ringlog/meta"
	"ringlog/raftctl"
)

// failingMailbox stops the raft loop as a storage failure does: raft reports those by a panic.
type failingMailbox struct {
	raftMailbox
	failing *atomic.Bool
}

func (b failingMailbox) Send(messages []raftctl.Message) {
	if b.failing.Load() {
		panic("injected failure")
	}
	b.raftMailbox.Send(messages)
}

// A failed node's status names it as the leader for good, while the others elect a controller that may fence the broker.
func TestControllerWhoseQuorumHasFailedGrantsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mail raftMail
		var failing atomic.Bool
		var nodes []*Node
		for id := range int32(2) {
			nodes = append(nodes, offlineNode(t, raftctl.Options{NodeID: id, Voters: []int32{0, 1}, Transport: failingMailbox{raftMailbox{&mail, id}, &failing}}))
		}
		deliverUntil := func(done func() bool) {
			for ; !done(); synctest.Wait() {
				letter := mail.next()
				_ = nodes[letter.To].quorum.Load().Receive(t.Context(), letter.Data)
			}
		}
		deliverUntil(func() bool { return nodes[0].image().ControllerID >= 0 })
		leader, registered := nodes[nodes[0].image().ControllerID], make(chan meta.Result, 1)
		quorum := leader.quorum.Load()
		go func() {
			result, _ := quorum.Propose(t.Context(), meta.StartBroker{ID: 7})
			registered <- result
		}()
		deliverUntil(func() bool { return len(registered) > 0 })
		beat := controller.Heartbeat{Process: controller.Process{ID: 7, Epoch: (<-registered).(meta.StartBrokerResult).BrokerEpoch}, Applied: 1 << 40}
		if lease, err := leader.receiveHeartbeat(beat); lease == 0 {
			t.Fatalf("no lease before the failure: %v", err)
		}

		failing.Store(true)
		<-quorum.Failed()
		if lease, err := leader.receiveHeartbeat(beat); lease != 0 || err == nil {
			t.Errorf("after the failure: a lease of %v, error %v", lease, err)
		}
	})
}
