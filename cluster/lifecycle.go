package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// formationTimeout bounds how long a node of a new cluster waits for the other founding nodes.
	formationTimeout = 20 * time.Second
	// handoverTimeout bounds a controlled shutdown.
	handoverTimeout = 5 * time.Second
)

// Attach connects the opened metadata store to the peers, and waits for as long as it takes until its image is
// current. A standalone broker becomes the first member of a cluster here.
func (n *Node) Attach(ctx context.Context, quorum *raftctl.Controller) error {
	self := n.identity()
	member, _ := quorum.Image().Member(self.NodeID)
	self.ClusterID, self.Generation, self.Incarnation = quorum.Image().ClusterID, quorum.Image().Generation(), member.Incarnation
	self.Recovered, self.NoMetadata = quorum.Image().ProducerIDFloor() > 0, false
	n.self.Store(&self)
	if err := n.checkHistory(ctx, quorum); err != nil {
		return err
	}
	n.quorum.Store(quorum)
	n.learnFromSeeds(view{self, n.options.Stored, n.verified})
	n.running.Go(n.follow)
	n.running.Go(n.watchSoleSeed)
	n.running.Go(n.sendHeartbeats)
	n.running.Go(n.sendPings)
	n.running.Go(n.watchLag)
	n.running.Go(n.catchUpWithVoters)
	n.running.Go(n.control)
	if err := n.catchUp(ctx); err != nil {
		return err
	}
	if err := n.checkDigest(ctx); err != nil {
		return err
	}
	n.fetchNotices(ctx)
	n.conflicts.current.Store(true)
	n.running.Go(n.watchConflicts)
	n.running.Go(n.watchNotices)
	n.running.Go(n.watchHungDisks)
	n.running.Go(n.watchSplit)
	n.running.Go(n.watchReachability)
	if err := n.options.Role.check(n.image(), self.NodeID); err != nil {
		return err
	}
	if err := n.raiseToFloor(ctx); err != nil {
		return err
	}
	if err := n.settleProtections(ctx); err != nil {
		return err
	}
	if member, _ = n.image().Member(self.NodeID); member.PeerAddress != self.Address {
		if err := n.fenceLeftBehind(ctx); err != nil {
			return err
		}
		if _, err := n.insist(ctx, meta.JoinCluster{ID: self.NodeID, DirectoryID: self.DirectoryID, PeerAddress: self.Address}); err != nil {
			return err
		}
	}
	if b, ok := n.image().Node(self.NodeID); ok && !b.Fenced { // others lead while the logs are recovered
		if err := n.Insist(ctx, meta.FenceBroker{ID: b.ID, Epoch: b.Epoch, Stopped: true}); err != nil {
			return err
		}
	}
	if err := n.recordRole(ctx); err != nil {
		return err
	}
	return n.shareSettings(ctx)
}

// catchUp commits a command without effect, after which the image has everything committed before.
func (n *Node) catchUp(ctx context.Context) error {
	_, err := n.insist(ctx, meta.DeleteTopics{})
	return err
}

// insist proposes a command until its outcome is known. The command must be safe to repeat.
func (n *Node) insist(ctx context.Context, command meta.Command) (meta.Result, error) {
	defer n.endWait()
	for next := n.now() + attemptTimeout; ; {
		result, err := n.attempt(ctx, command)
		if !errors.Is(err, raftctl.ErrNoLeader) && !errors.Is(err, raftctl.ErrUnknownOutcome) && !errors.Is(err, context.DeadlineExceeded) {
			return result, err
		}
		if n.now() > next {
			n.reportQuorumWait(ctx, err)
			next = n.now() + attemptTimeout
		}
		if pacing.Sleep(ctx, retryInterval/4) != nil || n.ctx.Err() != nil {
			return nil, errors.Join(ctx.Err(), context.Cause(n.ctx))
		}
	}
}

// Insist commits a command that is safe to repeat, waiting for the quorum as long as it takes.
func (n *Node) Insist(ctx context.Context, command meta.Command) error {
	_, err := n.insist(ctx, command)
	return err
}

// Register makes this process the broker of its node id.
func (n *Node) Register(ctx context.Context, command meta.StartBroker) error {
	return n.register(ctx, func(previousEpoch int64) meta.Command {
		command.PreviousEpoch = previousEpoch
		return command
	})
}

func (n *Node) register(ctx context.Context, command func(previousEpoch int64) meta.Command) error {
	var previousEpoch int64
	if b, ok := n.image().Node(n.id()); ok {
		previousEpoch = b.Epoch
	}
	result, err := n.insist(ctx, command(previousEpoch))
	if errors.Is(err, meta.ErrStaleBroker) { // an attempt with an unknown outcome was applied after all
		return n.register(ctx, command)
	}
	if err != nil {
		return err
	}
	n.epoch.Store(result.(meta.StartBrokerResult).BrokerEpoch)
	n.reach.notify()
	n.heartbeat()
	return nil
}

// AwaitFormation waits, within limits, until all founding nodes have registered and the nominated voters vote, so that a
// new cluster tolerates a failure as soon as its nodes report ready.
func (n *Node) AwaitFormation(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, formationTimeout)
	defer cancel()
	for ok := true; ok && n.image().TopicCount() == 0; ok = pacing.Sleep(ctx, retryInterval/4) == nil {
		image := n.image()
		founders := len(image.MembersWith(meta.RoleCombined, meta.RoleController)) >= len(n.options.Seeds)
		if voters, nominated := image.Voters(); founders && len(image.Nodes()) >= n.expectedNodes() && (len(nominated) < 3 || slices.Equal(voters, nominated)) {
			return
		}
	}
}

// HandOver moves this broker's partitions and the leadership of the quorum to other nodes before a shutdown.
func (n *Node) HandOver(ctx context.Context) {
	if n.epoch.Load() == 0 || n.ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	began := time.Now()
	if _, err := n.Propose(ctx, meta.FenceBroker{ID: n.id(), Epoch: n.epoch.Load(), Stopped: true}); err != nil {
		n.log.Warn("shutting down without handing over leadership", "error", err)
		return
	}
	for ok := true; ok && !n.majorityGone() && n.quorum.Load().Resign(ctx); {
		ok = pacing.Sleep(ctx, retryInterval/4) == nil
	}
	n.log.Info("leadership handed over", "took", time.Since(began))
}
