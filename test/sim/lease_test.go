package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/cluster/controller"
	"ringlog/meta"
)

const silenceTimeout = 2 * time.Second

// pingVoters, inquire and leaseValid stand in for ping.go of package cluster.
func (p *process) pingVoters() {
	w := p.world
	round := p.short.Begin(w.now, p.quorum.Image(), controller.Process{ID: p.id, Epoch: p.epoch}, p.silenceTimeout)
	if round == nil {
		return
	}
	for _, id := range round.Voters {
		p.send(id, func(voter *process) {
			if !voter.witness.Record(w.now, voter.quorum.Image(), round.Ping) {
				return
			}
			pong := controller.NewPong(voter.quorum.Raft.BasicStatus().GetTerm(), voter.quorum.Image(), round.Process)
			if voter.controls() {
				pong.Grant = voter.controller.Grant(voter.quorum.Image(), round.Process)
			}
			p.countPing(id, round.Ping, pong)
			voter.send(p.id, func(*process) {
				if index := p.short.Receive(w.now, round, id, pong); index != 0 && (p.view == nil || p.view.Index >= index) {
					p.short.Resume(round)
				}
				p.checkLease()
			})
		})
	}
}

func (p *process) inquire() {
	w := p.world
	for _, inquiry := range p.controller.Inquire(w.now, p.quorum.Image(), p.term) {
		for _, id := range inquiry.Witnesses {
			p.send(id, func(voter *process) {
				expiredFor := voter.witness.Testify(w.now, voter.quorum.Raft.BasicStatus().GetTerm(), inquiry.Question)
				voter.send(p.id, func(asker *process) {
					if asker.controls() {
						asker.controller.Confirm(w.now, asker.quorum.Image(), inquiry, id, expiredFor)
						asker.control()
					}
				})
			})
		}
	}
}

func (p *process) leaseValid() bool {
	return p.world.now < p.lease && (p.short.Expiry() == 0 || p.world.now < p.short.Expiry())
}

// noteFencings finds the early fencings that the newest image has added.
func (w *world) noteFencings(before *meta.Image) {
	for _, h := range w.hosts {
		if p := h.process; p != nil && w.image.Alive(p.id) && p.removedSince(before) {
			p.fencedAt = w.image.Index
			p.checkLease()
		}
		if p := h.process; p != nil && p.accused && before.Alive(p.id) && !w.image.Alive(p.id) {
			if b, _ := w.image.Broker(p.id); b.Epoch == p.epoch && !b.Stopped {
				p.fencedAt = w.image.Index
				p.checkLease()
			}
		}
	}
}

// removedSince reports whether the controller's ISR changes have taken a leadership from the process.
func (p *process) removedSince(before *meta.Image) bool {
	return slices.ContainsFunc(p.removal, func(c meta.ISRChange) bool {
		old, existed := before.TopicByID(c.Topic)
		topic, exists := p.world.image.TopicByID(c.Topic)
		return existed && exists && !slices.Contains(c.ISR, meta.ISRMember{Broker: p.id}) &&
			old.Partitions[c.Partition].PartitionEpoch == c.PartitionEpoch && !slices.Contains(topic.Partitions[c.Partition].ISR, p.id)
	})
}

// checkLease forbids a lease from an early fencing until the broker has given up its roles.
func (p *process) checkLease() {
	if p.running() && p.view != nil && p.view.Index < p.fencedAt && p.leaseValid() {
		p.world.violate(lease, "broker %d has a lease and the roles of index %d, but was fenced at %d", p.id, p.view.Index, p.fencedAt)
	}
}

// cut blocks all traffic between a host and others.
func (w *world) cut(h *host, d time.Duration, others ...*host) {
	for _, other := range others {
		for _, replication := range []bool{false, true} {
			if other != h {
				w.blocked[route{h.id, other.id, replication}], w.blocked[route{other.id, h.id, replication}] = w.now+d, w.now+d
			}
		}
	}
}

// newLeasedCluster returns a calm cluster with the default timers, and the leader of its partition.
func newLeasedCluster(t *testing.T, seed uint64, leadsQuorum bool, replicas ...int32) (w *world, leader *host, acked func() int64) {
	w, acked = newCalmCluster(t, seed, replicas...)
	leader = w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h.process.controls() == leadsQuorum })]
	leader.process.finalize()
	leader.process.elect()
	if seed%3 == 0 { // no broker can be fenced early as a whole
		scratch := meta.NewTopic{Name: "scratch", Replicas: slices.Collect(slices.Chunk(replicas, 1))}
		if err := scratch.Draw(rand.NewChaCha8([32]byte{1}), len(replicas)); err != nil {
			t.Fatal(err)
		}
		leader.process.propose(meta.CreateTopics{Topics: []meta.NewTopic{scratch}}, ignoreOutcome)
	}
	w.pass(2*time.Second + w.upTo(time.Second))
	return w, leader, acked
}

func TestSilentLeaderIsReplacedEarly(t *testing.T) {
	const outage = 6 * time.Second
	runSeeds(t, func(t *testing.T, seed uint64, _ invariant) *world {
		w, old, acked := newLeasedCluster(t, seed, seed&1 == 0, []int32{0, 1, 2, 3, 4}[:3+seed&2]...)
		if seed&4 == 0 {
			old.process.pauseFor(outage)
		} else {
			w.cut(old, outage, w.hosts...)
		}
		limit := w.now + silenceTimeout + 200*ms
		w.until(func() bool {
			others := slices.Delete(slices.Clone(w.hosts), int(old.id), int(old.id)+1)
			if !slices.ContainsFunc(others, func(h *host) bool { return h.process.controls() }) {
				limit = max(limit, w.now+200*ms) // a split vote can take longer
			}
			if slices.ContainsFunc(others, func(h *host) bool { return !h.process.leaseValid() }) {
				w.violate(liveness, "a healthy broker has lost its lease")
			}
			return w.histories[0].in(w.image).Leader != old.id
		})
		if w.now > limit || old.process.fencedAt == 0 {
			w.violate(liveness, "the leader was not fenced by %v", limit)
		}
		w.requireProgress(acked, 5*time.Second)
		w.pass(2 * outage) // includes a round of preferred elections
		if w.heal(acked); w.histories[0].in(w.image).Leader == old.id || !old.process.leaseValid() {
			w.violate(liveness, "broker %d leads again at once, or has no lease", old.id)
		}
		w.checkReplicas()
		return w
	}, scriptedSeeds)
}

// runSilentLeaders interrupts leaders for about as long as their short lease. Their metadata may lag afterwards.
func runSilentLeaders(t *testing.T, seed uint64, hunted invariant) *world {
	w, _, acked := newLeasedCluster(t, seed, seed%2 == 0, 0, 1, 2)
	w.hunted, w.faulty = hunted, true
	for range 5 {
		if id := w.histories[0].in(w.image).Leader; id != meta.NoLeader && !w.hosts[id].process.paused {
			leader, d := w.hosts[id], time.Second+w.upTo(3*time.Second)
			leader.process.viewStall = w.now + pick(w, 0, d+time.Second)
			if w.oneIn(2) {
				leader.process.pauseFor(d)
			}
			w.cut(leader, d+w.upTo(2*ms), pick(w, w.hosts, []*host{pick(w, w.hosts...)})...)
		}
		w.pass(3*time.Second + w.upTo(4*time.Second))
	}
	w.heal(acked)
	w.checkReplicas()
	return w
}

func TestClusterWithSilentLeaders(t *testing.T) { runSeeds(t, runSilentLeaders, max(*seeds/4, 1)) }
