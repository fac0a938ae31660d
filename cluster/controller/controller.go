// Package controller makes the decisions of the node that leads the metadata quorum: which brokers to fence, which
// members vote, and when leaderships return to their preferred replicas. It is a pure state machine whose
// decisions are commands of package meta. Times are readings of a monotonic clock.
//
// This package is implementation, and can change in any release.
package controller

import (
	"slices"
	"time"

	"ringlog/meta"
)

const (
	// witnessesMin is how many nodes must find a process gone before it is fenced without waiting.
	witnessesMin = 2
	// electionTime is about how long the previous controller has been silent when a new one is elected.
	electionTime = 1500 * time.Millisecond
	// addressCacheTime is how long clients may dial the previous address of a restarted broker.
	addressCacheTime = time.Minute
)

// Config holds the controller's timeouts.
type Config struct {
	// SessionTimeout is broker.session.timeout.ms.
	SessionTimeout time.Duration
	// RebalanceInterval is the time between preferred leader elections; 0 disables them.
	RebalanceInterval time.Duration
	// SilenceTimeout is ringlog.leader.silence.ms; 0 disables early fencing. A broker's longer Ping.Timeout overrides it.
	SilenceTimeout time.Duration
	// Witness is this node's. It may be nil.
	Witness *Witness
}

// Process identifies one run of a broker.
type Process struct {
	ID    int32
	Epoch int64 // 0 before registration
}

// Heartbeat is what each node sends the controller, periodically and whenever its content changes.
type Heartbeat struct {
	Process
	Applied uint64    // index of its image
	Fenced  bool      // it knows that it is fenced
	Stalled bool      // its disk does not respond
	Gone    []Process // peers whose port refuses connections
	// Links are the nodes that it is connected to. Only a voter lists them, and only while a broker is fenced.
	Links []int32 `json:",omitempty"`
}

// Urgent reports whether the heartbeat names a fault.
func (h *Heartbeat) Urgent() bool { return h.Stalled || len(h.Gone) > 0 }

// Decision is a command to propose, with its reason for the log. It is valid only in the controller's term.
type Decision struct {
	Command meta.Command
	Reason  string
}

// ReasonSilent is the Decision.Reason of an early fencing, or of the removal from ISRs that replaces it.
const ReasonSilent = "a majority of the voters confirm that the leader is silent"

// fencing is a decision to fence one process. It cannot be withdrawn, because its proposal may still be committed.
type fencing struct {
	epoch  int64
	reason string
}

// Controller lives for one term of leadership.
type Controller struct {
	// ChangingVoters makes Step skip decisions about voters while an earlier one is in progress.
	ChangingVoters bool

	config             Config
	sessions           map[int32]*session
	stepped, rebalance time.Duration
	oldestRenewal      time.Duration // among the unfenced brokers, at the last step
	// outlinked says that a better connected voter has been known since outlinkedAt.
	outlinked   bool
	outlinkedAt time.Duration
	fencings    map[int32]fencing    // by node, until they are applied
	removals    map[int32]isrRemoval // by silent broker
	inquireAt   time.Duration        // 0 is never
	// No session times out before inheritedUntil, because an earlier controller has granted longer leases.
	inheritedUntil time.Duration
}

type session struct {
	epoch   int64
	renewed time.Duration
	// due is the index that the next heartbeat must have applied: a broker that gets no metadata is not alive.
	due      uint64
	last     Heartbeat
	heard    time.Duration
	inquired time.Duration
	// Before settled, no preferred election chooses this broker, because clients may not reach it yet.
	settled time.Duration
}

// New returns the controller that succeeds the one on node previous, or -1. Sessions start afresh.
func New(now time.Duration, config Config, image *meta.Image, previous int32) *Controller {
	c := &Controller{config: config, sessions: make(map[int32]*session), fencings: make(map[int32]fencing), stepped: now, rebalance: now + config.RebalanceInterval}
	c.removals = make(map[int32]isrRemoval)
	c.inheritLeases(now, image)
	if b, ok := image.Node(previous); ok {
		c.session(now, b).renewed -= min(electionTime, config.SessionTimeout/6)
	}
	return c
}

func (c *Controller) session(now time.Duration, b *meta.Broker) *session {
	switch s := c.sessions[b.ID]; {
	case s == nil:
		c.sessions[b.ID] = &session{epoch: b.Epoch, renewed: now}
	case s.epoch != b.Epoch:
		settled := now + min(addressCacheTime, c.config.RebalanceInterval)
		c.sessions[b.ID] = &session{epoch: b.Epoch, renewed: now, settled: settled}
	}
	return c.sessions[b.ID]
}

// Heartbeat records a heartbeat. It returns for how long after sending it the broker may assume that it has not
// timed out, or 0. The margin covers a controller that does not yet know that it was deposed.
func (c *Controller) Heartbeat(now time.Duration, image *meta.Image, beat Heartbeat) (lease time.Duration) {
	b, ok := image.Node(beat.ID)
	if !ok {
		return 0
	}
	s := c.session(now, b)
	faulty := beat.Stalled || c.fault(now, image, b, nil) != ""
	s.last, s.heard = beat, now
	if beat.Epoch != b.Epoch || beat.Applied < s.due {
		return 0
	}
	s.renewed, s.due = now, image.Index
	if b.Fenced || faulty || c.recordedTimeout(image) < c.leaseTimeout(image) {
		return 0
	}
	return sessionLease(c.leaseTimeout(image))
}

// Step returns the next command, if any. Call it when the image changes, after a heartbeat that is Urgent or gets no
// lease, after the outcome of the previous decision, and when Pause has passed.
func (c *Controller) Step(now time.Duration, image *meta.Image) (Decision, bool) {
	if now-c.stepped > c.config.SessionTimeout/2 {
		clear(c.sessions) // this process was paused, so the silence says nothing about the others
	}
	c.stepped, c.oldestRenewal = now, now
	witnesses := c.witnesses(now, image)
	for _, b := range image.Nodes() {
		if b.Fenced {
			delete(c.fencings, b.ID)
		}
		last := c.session(now, b).last
		switch fault := c.fault(now, image, b, witnesses); {
		case fault != "" && !b.Fenced:
			c.fencings[b.ID] = fencing{b.Epoch, fault}
			return Decision{meta.FenceBroker{ID: b.ID, Epoch: b.Epoch}, fault}, true
		case fault == "" && b.Fenced && !b.Stopped && last.Fenced && last.Epoch == b.Epoch:
			return Decision{meta.UnfenceBroker{ID: b.ID, Epoch: b.Epoch}, "heartbeats resumed"}, true
		case !b.Fenced:
			s := c.session(now, b)
			s.last.Fenced, c.oldestRenewal = false, min(c.oldestRenewal, s.renewed)
		}
	}
	if decision, ok := c.continueRemovals(image); ok {
		return decision, true
	}
	if decision, ok := c.recordTimeout(now, image); ok {
		return decision, true
	}
	if decision, ok := changeVoters(image); ok && !c.ChangingVoters {
		return decision, true
	}
	if decision, ok := relieveBroker(image); ok && !c.ChangingVoters {
		return decision, true
	}
	if c.config.RebalanceInterval == 0 || now < c.rebalance {
		return Decision{}, false
	}
	c.rebalance = now + c.config.RebalanceInterval
	return c.electPreferred(now, image)
}

// Pause returns how long after a Step without a decision nothing becomes due by time alone.
func (c *Controller) Pause() time.Duration {
	due := min(max(c.oldestRenewal+c.config.SessionTimeout, c.inheritedUntil), c.stepped+c.config.SessionTimeout/9) // far from what Step takes for a paused process
	if c.config.RebalanceInterval > 0 {
		due = min(due, c.rebalance)
	}
	if c.inquireAt > 0 {
		due = min(due, c.inquireAt)
	}
	return due - c.stepped
}

// witnesses counts the nodes that currently report each process as gone.
func (c *Controller) witnesses(now time.Duration, image *meta.Image) map[Process]int {
	counts := make(map[Process]int)
	for _, b := range image.Nodes() {
		if s := c.session(now, b); now-s.heard < c.config.SessionTimeout/2 {
			for _, gone := range s.last.Gone {
				counts[gone]++
			}
		}
	}
	return counts
}

// fault returns why a broker should be fenced, or "".
func (c *Controller) fault(now time.Duration, image *meta.Image, b *meta.Broker, witnesses map[Process]int) string {
	switch s := c.session(now, b); {
	case now-s.renewed >= c.config.SessionTimeout && (b.Fenced || now >= c.inheritedUntil):
		return "session timed out"
	case witnesses[Process{b.ID, b.Epoch}] >= max(1, min(witnessesMin, len(image.Brokers())+len(image.Controllers())-1)):
		return "peer port refuses connections"
	case c.fencings[b.ID].epoch == b.Epoch:
		return c.fencings[b.ID].reason
	case s.last.Stalled:
		return "disk is stalled"
	}
	return ""
}

// electionsMax bounds one round of preferred elections.
const electionsMax = 10_000

func (c *Controller) electPreferred(now time.Duration, image *meta.Image) (Decision, bool) {
	mustWait := make(map[int32]bool)
	for _, b := range image.Brokers() {
		mustWait[b.ID] = c.config.Witness.onProbation(now, b) || now < c.session(now, b).settled
	}
	var command meta.ElectLeaders
	for topic, p := range image.Partitions() {
		if preferred := p.Replicas[0]; p.Leader != preferred && !mustWait[preferred] && slices.Contains(p.ISR, preferred) && !image.ReachesFewer(p, preferred) && len(command.Elections) < electionsMax {
			command.Elections = append(command.Elections, meta.Election{Topic: topic.ID, Partition: p.ID, Leader: preferred})
		}
	}
	return Decision{command, "preferred replicas are in sync"}, len(command.Elections) > 0
}
