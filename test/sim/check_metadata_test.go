package sim

import (
	"bytes"
	"slices"

	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

type metadataChecker struct {
	image       *meta.Image       // the newest that any node has applied
	encodings   map[uint64][]byte // of images, by index
	commands    []meta.Command    // all that were proposed
	raftIDs     map[uint64][16]byte
	logIDs      map[meta.LogID]uint64 // the index of the last image that assigned each
	producerIDs map[int64]bool
}

func newMetadataChecker() metadataChecker {
	return metadataChecker{
		image: meta.NewImage(), encodings: make(map[uint64][]byte), raftIDs: make(map[uint64][16]byte),
		logIDs: make(map[meta.LogID]uint64), producerIDs: make(map[int64]bool),
	}
}

// checkImage sees every image of every node.
func (w *world) checkImage(image *meta.Image) {
	if before := w.image; image.Index > before.Index {
		w.image = image
		w.checkMembers()
		w.noteFencings(before)
		if w.meter != nil {
			w.checkTransition(before)
		}
		for _, h := range w.histories {
			h.checkAssignment(before)
			h.checkElectable()
		}
	}
	if w.metadataOnly {
		return // too large to encode on every node
	}
	encoded := meta.AppendImage(nil, image)
	if first, ok := w.encodings[image.Index]; ok && !bytes.Equal(first, encoded) {
		w.violate(metadata, "two images at index %d differ", image.Index)
	}
	w.encodings[image.Index] = encoded
}

// checkTakeover requires a new controller to know all that any node has applied from earlier terms.
func (p *process) checkTakeover(term uint64) {
	for _, h := range p.world.hosts {
		if h == nil || h.process == nil || h.process.quorum == nil {
			continue
		}
		other := h.process.quorum
		if applied, _ := other.Applied(); applied < term && other.Image().Index > p.quorum.Image().Index {
			p.world.violate(fencing, "node %d controls term %d from index %d, but %d was committed", p.id, term, p.quorum.Image().Index, other.Image().Index)
		}
	}
}

func (w *world) checkMembers() {
	for _, m := range w.image.Members() {
		id := raftnode.RaftID(w.image, m.ID)
		if directory, ok := w.raftIDs[id]; ok && directory != m.DirectoryID {
			w.violate(metadata, "raft id %x is reused", id)
		}
		w.raftIDs[id] = m.DirectoryID
	}
}

func (h *history) checkAssignment(before *meta.Image) {
	w := h.world
	m := h.in(w.image)
	if m != h.in(before) {
		w.trace("%s: leader %d, epoch %d, replicas %v, ISR %v, ELR %v", h.name, m.Leader, m.LeaderEpoch, m.Replicas, m.ISR, m.ELR)
	}
	h.interrupted = h.interrupted || m.Leader == meta.NoLeader
	for _, log := range m.Logs {
		if index, ok := w.logIDs[log.ID]; ok && index != before.Index {
			w.violate(metadata, "log id %s is reused", log.ID)
		}
		if w.logIDs[log.ID] = w.image.Index; w.image.Tombstoned(log.ID) || w.image.Tombstoned(log.Previous) {
			w.violate(deletion, "a log of %s has a tombstone while it is in use", h.name)
		}
	}
}

// checkStaleCommand applies an earlier command to a copy of the metadata, as if it had been delayed until now.
func (w *world) checkStaleCommand() {
	if len(w.commands) == 0 {
		return
	}
	command := pick(w, w.commands...)
	after, _, _, _ := meta.Apply(w.image, w.image.Index+1, command)
	for _, h := range w.histories {
		if h.in(after).PartitionEpoch != h.in(w.image).PartitionEpoch && !h.mayChange(command) {
			w.violate(fencing, "a stale %T changes %s", command, h.name)
		}
	}
}

func (h *history) mayChange(command meta.Command) bool {
	image := h.world.image
	switch m := h.in(image); c := command.(type) {
	case meta.StartBroker:
		return c.PreviousEpoch == brokerEpoch(image, c.ID)
	case meta.FenceBroker:
		return c.Epoch == brokerEpoch(image, c.ID)
	case meta.UnfenceBroker:
		return c.Epoch == brokerEpoch(image, c.ID)
	case meta.AlterPartitions:
		return slices.ContainsFunc(c.Changes, func(a meta.ISRChange) bool { return a.Topic == h.topic && a.PartitionEpoch == m.PartitionEpoch })
	case meta.ApplyReviews:
		return h.mayChange(meta.ApplySurvey(c))
	case meta.ApplySurvey:
		return slices.ContainsFunc(c.Verdicts, func(v meta.Verdict) bool { return v.Topic == h.topic && v.PartitionEpoch == m.PartitionEpoch })
	case meta.ReportDisputes:
		return slices.ContainsFunc(c.Reports, func(r meta.DisputeReport) bool { return r.Topic == h.topic && r.LeaderEpoch == m.LeaderEpoch })
	case meta.ReportLogs:
		log, _ := m.Log(c.Broker)
		return c.BrokerEpoch == brokerEpoch(image, c.Broker) && slices.ContainsFunc(c.Logs, func(r meta.LogReport) bool { return r.LogID == log.ID })
	}
	return true
}

// allocateProducerID calls done if the allocation succeeds.
func (p *process) allocateProducerID(done func(int64)) {
	p.propose(meta.AllocateProducerIDs{Broker: p.id, BrokerEpoch: p.epoch}, func(result meta.Result, _ error) {
		if block, ok := result.(meta.AllocateProducerIDsResult); ok {
			if p.world.producerIDs[block.First] {
				p.world.violate(metadata, "producer id %d is reused", block.First)
			}
			p.world.producerIDs[block.First] = true
			done(block.First)
		}
	})
}
