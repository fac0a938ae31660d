package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/pacing"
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
	if err != nil {
		return nil, err
	}
	if isBackground(command) {
		return result, nil
	}
	switch result := result.(type) {
	case meta.CreateTopicsResult:
		n.awaitLogs(ctx, result.Topics)
	case meta.CreatePartitionsResult:
		n.awaitLogs(ctx, result.Topics)
	}
	if err := n.confirmRevocation(ctx, command); err != nil {
		return nil, err
	}
	n.Propagate(ctx)
	return result, nil
}

// isBackground reports whether no client waits for a command, so that a slow broker must not delay its proposer.
func isBackground(command meta.Command) bool {
	switch command.(type) {
	case meta.AlterPartitions, meta.ReportLogs, meta.AllocateProducerIDs, meta.RemoveTombstones, meta.EndGrowths, meta.ReportDisputes,
		meta.ApplySurvey, meta.ApplyReviews, meta.ChangeRemoteLog, meta.GrowReplicas, meta.RecordDeletion, meta.RecordCompaction,
		meta.StepDown, meta.RecordSalvage:
		return true
	}
	return false
}

// awaitLogs waits briefly until the in-sync replicas of new partitions have created their logs.
func (n *Node) awaitLogs(ctx context.Context, topics []meta.TopicResult) {
	ctx, done := context.WithTimeout(ctx, propagationTimeout)
	defer done()
	unmade := func(p meta.Partition) bool {
		return slices.ContainsFunc(p.ISR, func(id int32) bool { log, _ := p.Log(id); return !log.Made })
	}
	defer n.quorum.Load().Subscribe(meta.NewImage(), func(_ meta.Delta, image *meta.Image) {
		for _, created := range topics {
			if topic, ok := image.TopicByID(created.ID); ok && slices.ContainsFunc(topic.Partitions, unmade) {
				return
			}
		}
		done()
	})()
	<-ctx.Done()
}

func (n *Node) propose(ctx context.Context, command meta.Command) (result meta.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	go n.cancelWithoutQuorum(ctx, cancel)
	err = raftctl.ErrNoLeader
	for ok := true; ok && !n.majorityGone(); ok = errors.Is(err, raftctl.ErrNoLeader) && pacing.Sleep(ctx, retryInterval/4) == nil {
		result, err = n.quorum.Load().Propose(ctx, command)
	}
	for _, outcome := range []error{raftctl.ErrNoLeader, raftctl.ErrUnknownOutcome} {
		if errors.Is(err, outcome) {
			voters, _ := n.image().Voters()
			return nil, &noQuorumError{voters, outcome}
		}
	}
	return result, err
}

// cancelWithoutQuorum ends the wait for a proposal early when it cannot be committed.
func (n *Node) cancelWithoutQuorum(ctx context.Context, cancel context.CancelFunc) {
	for deadline := n.now() + electionWait; pacing.Sleep(ctx, retryInterval) == nil; {
		if n.majorityGone() || n.now() > deadline && n.image().ControllerID < 0 {
			cancel()
		}
	}
}

// noQuorumError counts as a timeout, so that clients show it instead of looking for another controller.
type noQuorumError struct {
	voters  []int32
	outcome error
}

func (e *noQuorumError) Unwrap() []error { return []error{e.outcome, context.DeadlineExceeded} }

func (e *noQuorumError) Error() string {
	text := fmt.Sprintf("no metadata quorum: a majority of the voters %v must be reachable", e.voters)
	if e.outcome == raftctl.ErrUnknownOutcome {
		return text + "; the change may still take effect"
	}
	return text
}

func (n *Node) attempt(ctx context.Context, command meta.Command) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return n.quorum.Load().Propose(ctx, command)
}

// attemptInTerm proposes a decision of the controller. Its successor may have granted a lease that contradicts it.
func (n *Node) attemptInTerm(term uint64, command meta.Command) error {
	ctx, cancel := context.WithTimeout(n.ctx, attemptTimeout)
	defer cancel()
	_, err := n.quorum.Load().ProposeInTerm(ctx, term, command)
	return err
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
			calls.Go(func() { _, _ = n.calls.await.Call(ctx, b.ID, image.Index) })
		}
	}
	calls.Wait()
}
