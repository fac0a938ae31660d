package sim

import (
	"io"
	"log"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ringlog/cluster/controller"
	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

const sessionTimeout = 9 * time.Second

var silentRaft = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}

// raftStore stands in for raftctl's file. Every save is atomic and durable.
type raftStore struct {
	*raft.MemoryStorage
	node *raftnode.Node
}

func snapshotOf(image *meta.Image, term uint64) *raftpb.Snapshot {
	at := &raftpb.SnapshotMetadata{Index: new(image.Index), Term: &term, ConfState: raftnode.ConfState(image)}
	return &raftpb.Snapshot{Data: meta.AppendImage(nil, image), Metadata: at}
}

func (w *world) newRaftStore(snapshot *raftpb.Snapshot) *raftStore {
	s, at := &raftStore{MemoryStorage: raft.NewMemoryStorage()}, snapshot.Metadata
	w.must(s.Save(&raft.Ready{Snapshot: snapshot, HardState: &raftpb.HardState{Term: at.Term, Commit: at.Index}}))
	return s
}

func (s *raftStore) Save(ready *raft.Ready) error {
	if !raft.IsEmptySnap(ready.Snapshot) {
		if err := s.ApplySnapshot(ready.Snapshot); err != nil {
			return err
		}
	}
	if !raft.IsEmptyHardState(ready.HardState) {
		_ = s.SetHardState(ready.HardState) // it cannot fail
	}
	return s.Append(ready.Entries)
}

func (s *raftStore) Snapshot() (*raftpb.Snapshot, error) {
	term, _ := s.node.Applied()
	return snapshotOf(s.node.Image(), term), nil
}

func (s *raftStore) compact() {
	image := s.node.Image()
	_, conf := s.node.Applied()
	if _, err := s.CreateSnapshot(image.Index, conf, meta.AppendImage(nil, image)); err == nil {
		_ = s.Compact(image.Index)
	}
}

// member stands in for raftctl's loop and package cluster, with their default intervals.
type member struct {
	quorum        *raftnode.Node
	proposals     map[uint64]func(meta.Result, error)
	saving        bool
	lease, beatAt time.Duration
	gone          []controller.Process

	short    controller.ShortLease
	witness  controller.Witness
	accused  bool             // the last decision to fence it was an early one
	removal  []meta.ISRChange // the last that a controller proposed on its behalf
	fencedAt uint64           // the index of its last early fencing or removal

	controller     *controller.Controller
	term           uint64 // of controller
	lastController int32
	deciding       bool
}

func (p *process) tick() {
	p.timed(p.quorum.Tick)
	p.watchPeers()
	if p.world.now >= p.beatAt {
		p.heartbeat()
	}
	p.control()
}

func (p *process) control() {
	if !p.controls() || p.deciding {
		return
	}
	var decision controller.Decision
	if p.timed(func() { decision, p.deciding = p.controller.Step(p.world.now, p.quorum.Image()) }); p.deciding {
		if fence, ok := decision.Command.(meta.FenceBroker); ok && p.world.hosts[fence.ID].process != nil {
			p.world.hosts[fence.ID].process.accused = decision.Reason == controller.ReasonSilent
		}
		if removal, ok := decision.Command.(meta.AlterPartitions); ok && p.world.hosts[removal.Broker].process != nil {
			p.world.hosts[removal.Broker].process.removal = removal.Changes
		}
		p.propose(decision.Command, func(_ meta.Result, err error) {
			if p.deciding = false; err == nil {
				p.control()
			}
		})
	} else {
		p.inquire()
	}
}

func (p *process) controls() bool {
	status := p.quorum.Raft.BasicStatus()
	leader := raftnode.NodeID(status.Lead)
	if leader == p.id && !p.quorum.Current() {
		return false
	}
	if leader == p.id && status.GetTerm() != p.term {
		p.checkTakeover(status.GetTerm())
		config := controller.Config{SessionTimeout: sessionTimeout, RebalanceInterval: 15 * time.Second, SilenceTimeout: p.silenceTimeout, Witness: &p.witness}
		if p.world.meter != nil {
			config.RebalanceInterval = 0 // measured as an event of its own
		}
		p.controller, p.term = controller.New(p.world.now, config, p.quorum.Image(), p.lastController), status.GetTerm()
	}
	if leader >= 0 {
		p.lastController = leader
	}
	return leader == p.id
}

func (p *process) watchPeers() {
	var gone []controller.Process
	for _, h := range p.world.hosts {
		if !h.refusing || p.world.now < p.world.blocked[route{from: h.id, to: p.id}] {
			continue
		}
		peer := controller.Process{ID: h.id, Epoch: brokerEpoch(p.quorum.Image(), h.id)}
		if gone = append(gone, peer); !slices.Contains(p.gone, peer) {
			p.quorum.PeerDied(h.id)
			p.beatAt = 0
		}
	}
	p.gone = gone
}

func (p *process) heartbeat() {
	image, sent := p.quorum.Image(), p.world.now
	beat := controller.Heartbeat{Process: controller.Process{ID: p.id, Epoch: p.epoch}, Applied: image.Index, Fenced: !image.Alive(p.id), Gone: p.gone}
	p.countHeartbeat(image.ControllerID, beat)
	p.send(image.ControllerID, func(peer *process) {
		if !peer.controls() {
			return
		}
		var lease time.Duration
		if peer.timed(func() { lease = peer.controller.Heartbeat(p.world.now, peer.quorum.Image(), beat) }); lease > 0 {
			peer.send(p.id, func(*process) { p.lease, p.beatAt = sent+lease, sent+2*time.Second })
		}
	})
}

func (p *process) propose(command meta.Command, done func(meta.Result, error)) {
	sequence, err := p.quorum.Propose(raftnode.Encode(command))
	if err != nil {
		p.after(25*ms, func() { done(nil, err) })
		return
	}
	p.world.trace("%d proposes %T%[2]v", p.id, command)
	p.countCommand(command)
	p.world.commands, p.proposals[sequence] = append(p.world.commands, command), done
	p.after(2*time.Second, func() { p.settle(raftnode.Outcome{Sequence: sequence, Err: raftnode.ErrUnknownOutcome}) })
	p.advanceQuorum()
}

func ignoreOutcome(meta.Result, error) {}

func (p *process) settle(outcome raftnode.Outcome) {
	if done := p.proposals[outcome.Sequence]; done != nil {
		delete(p.proposals, outcome.Sequence)
		p.quorum.Abandon(outcome.Sequence)
		done(outcome.Result, outcome.Err)
	}
}

// advanceQuorum handles raft's output after the time of an fsync.
func (p *process) advanceQuorum() {
	if p.saving || !p.quorum.Raft.HasReady() {
		return
	}
	p.saving = true
	p.after(p.world.upTo(5*ms), func() {
		before := p.quorum.Image()
		var messages []*raftpb.Message
		var outcomes []raftnode.Outcome
		var err error
		p.timed(func() { messages, outcomes, err = p.quorum.Advance() })
		p.world.must(err)
		if image := p.quorum.Image(); image.Index != before.Index {
			if p.world.checkImage(image); p.world.faulty && p.world.oneIn(10) {
				p.store.compact()
			}
		}
		for _, m := range messages {
			p.sendRaft(m)
		}
		for _, outcome := range outcomes {
			p.settle(outcome)
		}
		p.saving = false
	})
}

func (p *process) sendRaft(m *raftpb.Message) {
	delivered := false // raft would commit a duplicated proposal twice, and connections make no duplicates
	p.countRaft(m)
	p.send(raftnode.NodeID(m.GetTo()), func(peer *process) {
		if !delivered && peer.quorum.Raft.BasicStatus().ID == m.GetTo() {
			delivered = true
			received := proto.CloneOf(m)
			if peer.timed(func() { peer.quorum.Step(received) }); peer.quorum.Err() != nil {
				peer.rejoin()
			}
		}
	})
	if m.GetType() == raftpb.MessageType_MsgSnap {
		p.quorum.Raft.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	}
}
