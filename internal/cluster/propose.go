package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// attemptTimeout bounds one attempt at something that is safe to repeat.
	attemptTimeout = 2 * time.Second
	// electionWait is how long a proposal waits for the quorum to elect a leader.
	electionWait = 4 * time.Second
	// proposalTimeout bounds a proposal, which the network may lose.
	proposalTimeout = 10 * time.Second
	// propagationTimeout bounds the wait for other brokers to apply a change.
	propagationTimeout = 2 * time.Second
)

// Propose implements broker.Controller. It retries across an election when the command was certainly not applied.
// A change made for a client returns once all live brokers show it, so the client may ask any of them next.
func (n *Node) Propose(ctx context.Context, command meta.Command) (meta.Result, error) {
	result, err := n.propose(ctx, command)
	switch command.(type) {
	case meta.AlterPartitions, meta.ReportLogs, meta.AllocateProducerIDs, meta.RemoveTombstones, meta.EndGrowths:
	default:
		if err == nil {
			n.Propagate(ctx)
		}
	}
	return result, err
}

func (n *Node) propose(ctx context.Context, command meta.Command) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	for deadline := n.now() + electionWait; !n.majorityGone(); {
		result, err := n.quorum.Load().Propose(ctx, command)
		if !errors.Is(err, raftctl.ErrNoLeader) {
			return result, err
		}
		if n.now() > deadline || !sleep(ctx, retryInterval/4) {
			break
		}
	}
	voters, _ := n.image().Voters()
	return nil, fmt.Errorf("%w: metadata cannot change until a majority of the voters %v is reachable", raftctl.ErrNoLeader, voters)
}

func (n *Node) attempt(ctx context.Context, command meta.Command) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return n.quorum.Load().Propose(ctx, command)
}

func (n *Node) majorityGone() bool {
	voters, _ := n.image().Voters()
	left := len(voters)
	for _, process := range n.gone() {
		if slices.Contains(voters, process.ID) {
			left--
		}
	}
	return 2*left <= len(voters)
}

// Propagate waits briefly until this broker and all live ones serve this node's current image.
func (n *Node) Propagate(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	image := n.image()
	var calls sync.WaitGroup
	for _, b := range image.Brokers() {
		if !b.Fenced || b.ID == n.id() {
			calls.Go(func() { _, _ = call[struct{}](ctx, n, b.ID, methodAwait, image.Index) })
		}
	}
	calls.Wait()
}
