package raftctl

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"ringlog/raftctl/raftnode"
)

// Messages queue while the loop waits for its disk, and the next fsync stores them all. One fsync for each would leave
// a node with a slow disk ever further behind.
const (
	// inputsMax bounds the queue.
	inputsMax = 512
	// queuedBytesMax is the largest message that Receive leaves in the queue. It waits until a larger one is taken.
	queuedBytesMax = 128 << 10
)

// Transport carries raft's messages to the other voters; the network implements it and
// calls Controller.Receive where they arrive. Raft copes with messages that are
// lost, doubled or overtaken.
type Transport interface {
	// Send hands over messages; it must not block. Their memory stays as it is.
	// Whoever knows that a message was lost, and in any case what became of
	// one with Snapshot set, says so by Controller.Sent.
	Send(messages []Message)
}

// Message is one message of raft, opaque to its carrier.
type Message struct {
	To       int32 // broker id
	Snapshot bool  // it carries a whole image and may be large
	Data     []byte
}

// brokerID turns raft's id into a broker's; -1 is nobody.
func brokerID(id uint64) int32 { return raftnode.NodeID(id) }

// Receive takes a message from another voter. It waits while the queue is full; a
// message that is not for this broker or cannot be read is an error.
func (c *Controller) Receive(ctx context.Context, data []byte) error {
	message := new(raftpb.Message)
	if err := proto.Unmarshal(data, message); err != nil {
		return fmt.Errorf("raftctl: message from another broker: %w", err)
	}
	if message.GetTo() != c.raftID || raft.IsLocalMsg(message.GetType()) {
		return fmt.Errorf("raftctl: message %s to %d does not belong here", message.GetType(), brokerID(message.GetTo()))
	}
	step := func(node *raftnode.Node) { node.Step(message) }
	if len(data) > queuedBytesMax {
		return c.input(ctx, step)
	}
	return c.enqueue(ctx, step)
}

// Sent reports what became of a message.
func (c *Controller) Sent(ctx context.Context, message Message, cause error) error {
	return c.enqueue(ctx, func(node *raftnode.Node) {
		if cause != nil {
			node.Raft.ReportUnreachable(raftnode.RaftID(node.Image(), message.To))
		}
		if message.Snapshot {
			status := raft.SnapshotFinish
			if cause != nil {
				status = raft.SnapshotFailure
			}
			node.Raft.ReportSnapshot(raftnode.RaftID(node.Image(), message.To), status)
		}
	})
}

// input waits until the loop begins to run step. A step whose caller has given up is skipped.
func (c *Controller) input(ctx context.Context, step func(*raftnode.Node)) error {
	begun := make(chan struct{})
	err := c.enqueue(ctx, func(node *raftnode.Node) {
		if ctx.Err() == nil {
			close(begun)
			step(node)
		}
	})
	if err != nil {
		return err
	}
	select {
	case <-begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.stopped:
		return c.endError()
	}
}

// enqueue passes step to the loop, which runs it unless it ends first.
func (c *Controller) enqueue(ctx context.Context, step func(*raftnode.Node)) error {
	select {
	case <-c.stopped:
		return c.endError()
	default:
	}
	select {
	case c.inputs <- step:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.stopped:
		return c.endError()
	}
}

// send hands raft's messages to the transport.
func (c *Controller) send(messages []*raftpb.Message) error {
	if len(messages) == 0 || c.options.Transport == nil {
		return nil
	}
	out := make([]Message, 0, len(messages))
	for _, message := range messages {
		data, err := proto.Marshal(message)
		if err != nil {
			return fmt.Errorf("raftctl: encoding %s: %w", message.GetType(), err)
		}
		out = append(out, Message{To: brokerID(message.GetTo()), Snapshot: message.GetType() == raftpb.MessageType_MsgSnap, Data: data})
	}
	c.options.Transport.Send(out)
	return nil
}
