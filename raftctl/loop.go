package raftctl

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"ringlog/internal/base/logqueue"
	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// proposalsPerRound bounds how many waiting proposals share one flush.
const proposalsPerRound = 256

// loop is what the loop goroutine owns.
type loop struct {
	node    *raftnode.Node
	store   *store
	waiting map[uint64]*proposal // by sequence number
}

// proposal is one command on its way.
type proposal struct {
	ctx     context.Context
	command meta.Command
	encoded raftnode.Proposal
	outcome chan raftnode.Outcome
}

// run is the loop: it takes what came, lets raft think, and carries out what
// raft says, until Close or the first failure.
func (c *Controller) run() {
	defer logqueue.FlushOnPanic()
	err := c.runUntilStopped()
	if err != nil {
		c.err = fmt.Errorf("%w: %w", errFailed, err)
		c.log.Error("metadata controller has failed; the present metadata stays in force, nothing can be changed until restart", "error", err)
	}
	close(c.stopped)
}

// runUntilStopped is runUntilClosed with raft's panics as errors: raft has no other way to
// report that its storage failed, and the data path must outlive that.
func (c *Controller) runUntilStopped() (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("fatal raft error: %v", cause)
			c.log.Error("fatal raft error", "cause", cause, "stack", string(debug.Stack()))
		}
	}()
	return c.runUntilClosed()
}

func (c *Controller) runUntilClosed() error {
	clock, timer := tickClock{interval: c.options.TickInterval, next: time.Now().Add(c.options.TickInterval)}, time.NewTimer(0)
	defer timer.Stop()
	c.loop.node.Tick() // a sole voter campaigns at once
	for {
		for c.loop.node.Raft.HasReady() {
			select {
			case <-c.closing: // a start may have much to apply
				return nil
			default:
			}
			if err := c.advance(); err != nil {
				return err
			}
			// Here, and not only when there is nothing left to do: a start that is cut off while it applies a long log goes on from there.
			if err := c.maybeCompact(); err != nil {
				return err
			}
		}
		timer.Reset(clock.pause(time.Now(), c.loop.node.QuietTicks()))
		select {
		case <-c.closing:
			return nil
		case <-timer.C:
			c.tick(&clock)
		case step := <-c.inputs:
			c.tick(&clock)
			if err := c.stepWaiting(step); err != nil {
				return err
			}
		case p := <-c.proposals:
			c.tick(&clock)
			c.propose(p)
			c.proposeWaiting()
		case p := <-c.raising:
			c.tick(&clock)
			c.proposeIfAccepted(p)
		}
	}
}

// tick delivers the ticks that are due. They precede an input, which may restart the election timeout.
func (c *Controller) tick(clock *tickClock) {
	count := clock.due(time.Now())
	for range count {
		c.loop.node.Tick()
	}
	if count > 0 {
		c.forgetAbandoned()
		c.publishStatus()
	}
}

// stepWaiting runs an input and those that wait behind it, so that their entries share an fsync and a broadcast.
func (c *Controller) stepWaiting(step func(*raftnode.Node)) error {
	for taken := 1; ; taken++ {
		if step(c.loop.node); c.loop.node.Err() != nil || taken == inputsMax {
			return c.loop.node.Err()
		}
		select {
		case step = <-c.inputs:
		default:
			return nil
		}
	}
}

// proposeWaiting takes the proposals that wait at this moment, so that they
// share a flush.
func (c *Controller) proposeWaiting() {
	for range proposalsPerRound {
		select {
		case p := <-c.proposals:
			c.propose(p)
		default:
			return
		}
	}
}

// proposeIfAccepted keeps a rejected command out of the log, which an older release could then no longer read. A sole
// voter has applied its whole log when the loop takes input, so the trial has the same outcome as the entry.
func (c *Controller) proposeIfAccepted(p *proposal) {
	image := c.loop.node.Image()
	if _, _, _, err := meta.Apply(image, image.Index+1, p.command); err != nil {
		p.outcome <- raftnode.Outcome{Err: err}
		return
	}
	c.propose(p)
}

func (c *Controller) propose(p *proposal) {
	sequence, err := c.loop.node.Propose(p.encoded)
	if err != nil {
		p.outcome <- raftnode.Outcome{Err: err}
		return
	}
	c.loop.waiting[sequence] = p
}

// forgetAbandoned drops proposals whose callers have gone: raft may have lost them with
// a leader, and then nothing ever answers them.
func (c *Controller) forgetAbandoned() {
	for sequence, p := range c.loop.waiting {
		if p.ctx.Err() != nil {
			delete(c.loop.waiting, sequence)
			c.loop.node.Abandon(sequence)
		}
	}
}

// advance carries out one step of the node.
func (c *Controller) advance() error {
	messages, outcomes, err := c.loop.node.Advance()
	// After a crash, only the stored commit index tells a revision that a restored quorum has lost from one that was never committed.
	if err == nil && c.loop.node.Image().Revision() != c.Image().Revision() {
		if err := c.loop.store.saveCommit(); err != nil {
			return err
		}
	}
	c.publish(c.loop.node.Image())
	c.publishStatus()
	for _, outcome := range outcomes { // only now: Image shows their effect
		c.loop.waiting[outcome.Sequence].outcome <- outcome
		delete(c.loop.waiting, outcome.Sequence)
	}
	if err != nil {
		return asCorrupt(err)
	}
	c.maybeReady()
	return c.send(messages)
}

// maybeReady opens Ready once an entry of the present leader's term is applied:
// a leader begins its term with one, behind everything committed before it.
func (c *Controller) maybeReady() {
	select {
	case <-c.ready:
		return
	default:
	}
	if term, _ := c.loop.node.Applied(); c.Image().ControllerID >= 0 && term == c.loop.store.hard.GetTerm() {
		close(c.ready)
	}
}

// maybeCompact replaces the log by a snapshot when it has grown past its limit.
func (c *Controller) maybeCompact() error {
	s := c.loop.store
	image := c.image.Load()
	if s.logBytes < max(c.options.SnapshotLogBytes, 2*s.snapshotBytes) && image.Index < s.snapshotAt.index+c.options.SnapshotEntries {
		return nil
	}
	if image.Index < s.snapshotAt.index+2*trailingEntries {
		return nil // what is left are the entries kept for followers
	}
	term, conf := c.loop.node.Applied()
	s.conf = conf
	if err := s.compact(position{index: image.Index, term: term}, meta.AppendImage(nil, image)); err != nil {
		return err
	}
	c.log.Debug("metadata log replaced by a snapshot", "index", image.Index, "bytes", s.snapshotBytes)
	c.publishStatus()
	return nil
}

func (c *Controller) publishStatus() {
	s, raftStatus := c.loop.store, c.loop.node.Raft.BasicStatus()
	status := &Status{Current: c.loop.node.Current(), LeaderID: brokerID(raftStatus.Lead), Term: raftStatus.GetTerm(), Committed: raftStatus.GetCommit(), Applied: c.image.Load().Index,
		FirstIndex: s.boundary.index + 1, SnapshotIndex: s.snapshotAt.index, LogBytes: s.logBytes, SnapshotBytes: s.snapshotBytes}
	_, conf := c.loop.node.Applied()
	for _, voter := range conf.GetVoters() {
		status.Voters = append(status.Voters, brokerID(voter))
	}
	slices.Sort(status.Voters)
	if raftStatus.Lead == raftStatus.ID {
		status.Matched = make(map[int32]uint64)
		c.loop.node.Raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) { status.Matched[brokerID(id)] = p.Match })
	}
	c.status.Store(status)
}
