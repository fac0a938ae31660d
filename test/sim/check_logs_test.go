package sim

import (
	"bytes"
	"slices"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group/coord"
	"ringlog/meta"
	"ringlog/record"
)

const minISR = 2

// batches holds, at each offset, the batch that contains it.
type batches []record.Batch

func (b batches) end() int64 { return int64(len(b)) }

// agree reports whether both logs reach end and have the same batch before it.
func (b batches) agree(other batches, end int64) bool {
	return end == 0 || end <= min(b.end(), other.end()) && bytes.Equal(b[end-1], other[end-1])
}

// history is what has happened to the only partition of a topic.
type history struct {
	world        *world
	name         string
	topic        meta.TopicID
	committed    batches
	commitEpochs []int32 // the leader epoch under which each offset was committed
	acknowledged int64   // the end of what was acknowledged with acks=all
	interrupted  bool    // it has been without a leader
	leaders      map[int32]*observer
	sequences    map[producerEpoch]int32          // the next to commit
	newMachine   func(*coordinator) coord.Machine // nil unless the partition has a coordinator
}

type producerEpoch struct {
	id    int64
	epoch int16
}

func (w *world) watch(name string) *history {
	topic, _ := w.image.Topic(name)
	h := &history{world: w, name: name, topic: topic.ID, leaders: make(map[int32]*observer), sequences: make(map[producerEpoch]int32)}
	w.histories = append(w.histories, h)
	return h
}

func (h *history) in(image *meta.Image) *meta.Partition {
	topic, _ := image.TopicByID(h.topic)
	return &topic.Partitions[0]
}

// committedBy returns the end of what leaders up to an epoch have committed.
func (h *history) committedBy(epoch int32) int64 {
	end := h.committed.end()
	for end > 0 && h.commitEpochs[end-1] > epoch {
		end--
	}
	return end
}

// shadow mirrors a log on disk.
type shadow struct {
	batches
	durable int64
	role    engine.Role
}

func (w *world) shadow(id meta.LogID) *shadow {
	if w.shadows[id] == nil {
		w.shadows[id] = new(shadow)
	}
	return w.shadows[id]
}

func (s *shadow) holds(log batches) bool { return s.durable >= log.end() && s.agree(log, log.end()) }

// observer checks every event and effect that passes between the engine and a replica.
type observer struct {
	*replica.Partition
	*shadow
	process  *process
	history  *history
	verified int64 // offsets below it equal the committed ones
}

func (o *observer) expect(holds bool, i invariant, otherwise string) {
	if !holds {
		o.process.world.violate(i, "%s on broker %d: %s (end %d, committed %d, role %+v)", o.history.name, o.process.id, otherwise, o.end(), o.history.committed.end(), o.role)
	}
}

func (o *observer) Step(nowMillis int64, event *engine.Event, effects []engine.Effect) []engine.Effect {
	first := len(effects)
	if effects = o.Partition.Step(nowMillis, event, effects); !o.process.running() {
		return effects
	}
	o.observe(event)
	for _, effect := range effects[first:] {
		switch a := effect.Append; effect.Kind {
		case engine.EffectAppend:
			leader := o.history.leaders[effect.Epoch]
			o.expect(leader == nil || leader == o, oneLeader, "another process has appended under this epoch")
			o.expect(!a.CheckEpoch || a.Epoch == effect.Epoch, fencing, "appended a batch meant for another epoch")
			o.history.leaders[effect.Epoch] = o
			o.add(a.Batch, effect.Epoch)
		case engine.EffectHighWatermark:
			o.expect(!o.role.BelowMinISR, highWatermark, "advanced below the minimum ISR")
			o.advance(effect.Offset)
		}
	}
	return effects
}

func (o *observer) observe(event *engine.Event) {
	h, next := o.history, event.Frontiers.Next
	switch event.Kind {
	case engine.EventOpened, engine.EventTruncated:
		if event.Kind == engine.EventOpened {
			o.role = *event.Role
		}
		o.expect(next >= h.committedBy(o.role.Epoch) || !o.agree(h.committed, next+1), noRegression, "truncated committed records")
		o.expect(next <= o.end(), agreement, "truncated records have returned")
		o.batches, o.durable = o.batches[:min(next, o.end())], event.Frontiers.Durable
		o.advance(min(next, event.Frontiers.HighWatermark))
		h.checkElectable()
	case engine.EventAdvanced:
		o.durable = event.Frontiers.Durable
	case engine.EventRole:
		o.role = *event.Role
		o.expect(o.role.Kind == engine.RoleFollower || o.process.stale && o.role.BelowMinISR || o.agree(h.committed, h.committedBy(o.role.Epoch)), acknowledged, "leads without all committed records")
	case engine.EventCopy:
		o.expect(event.Append.Cursor == o.role.Cursor, fencing, "copied a batch from an old cursor")
		o.add(event.Append.Batch, event.Append.Batch.LeaderEpoch())
	}
}

func (o *observer) add(batch record.Batch, epoch int32) {
	batch = slices.Clone(batch)
	batch.SetBaseOffset(o.end())
	batch.SetLeaderEpoch(epoch)
	for o.end() <= batch.LastOffset() {
		o.batches = append(o.batches, batch)
	}
}

// advance follows the high watermark. A leader's commits what it passes.
func (o *observer) advance(to int64) {
	for h := o.history; o.verified < min(to, o.end()); o.verified++ {
		if o.verified == h.committed.end() && o.role.Kind != engine.RoleFollower {
			h.commit(o.batches[o.verified], o.role.Epoch)
		}
		o.expect(o.agree(h.committed, o.verified+1), agreement, "differs from the committed log below its high watermark")
	}
}

func (h *history) commit(batch record.Batch, epoch int32) {
	w, offset, copies := h.world, h.committed.end(), 0
	w.trace("%s commits %d in epoch %d", h.name, offset, epoch)
	h.committed, h.commitEpochs = append(h.committed, batch), append(h.commitEpochs, epoch)
	for _, s := range w.shadows {
		if s.holds(h.committed) {
			copies++
		}
	}
	if copies < minISR {
		w.violate(highWatermark, "%s committed offset %d with %d durable copies", h.name, offset, copies)
	}
	h.checkElectable()
	if offset == batch.BaseOffset() && batch.BaseSequence() >= 0 {
		producer := producerEpoch{batch.ProducerID(), batch.ProducerEpoch()}
		if want := h.sequences[producer]; batch.BaseSequence() != want {
			w.violate(idempotence, "%s committed sequence %d of producer %v, want %d", h.name, batch.BaseSequence(), producer, want)
		}
		h.sequences[producer] = batch.LastSequence() + 1
	}
}

func (h *history) checkElectable() {
	w := h.world
	m := h.in(w.image)
	for _, id := range slices.Concat(m.ISR, m.ELR) {
		log, _ := m.Log(id)
		if !w.shadow(log.ID).holds(h.committed) && !w.hosts[id].stale {
			w.violate(electable, "%s has committed %d offsets that broker %d does not all hold; ISR %v, ELR %v", h.name, h.committed.end(), id, m.ISR, m.ELR)
		}
	}
}

func (h *history) checkAcknowledged(batch record.Batch, offset int64) {
	if offset >= h.committed.end() || h.committed[offset].CRC() != batch.CRC() {
		h.world.violate(acknowledged, "%s acknowledged a batch at offset %d that is not committed there", h.name, offset)
	}
	h.acknowledged = max(h.acknowledged, offset+int64(batch.RecordCount()))
}

func (h *history) checkRead(batch record.Batch) {
	if offset := batch.BaseOffset(); offset >= h.committed.end() || !bytes.Equal(h.committed[offset], batch) {
		h.world.violate(agreement, "%s served a batch at offset %d that is not committed there", h.name, offset)
	}
}

func (p *process) checkFrontiers() {
	for _, h := range p.world.histories {
		if log := p.logs[h]; log != nil {
			if f := log.Frontiers(); !slices.IsSorted([]int64{f.Start, f.Stable, f.HighWatermark, f.Durable, f.Written, f.Next}) {
				p.world.violate(highWatermark, "%s on broker %d is at %+v", h.name, p.id, f)
			}
		}
	}
}

func (p *process) checkProgress(cursor uint64, end int64) {
	for h, log := range p.logs {
		if log == nil || log.State().Role.Cursor != cursor {
			continue
		}
		s := p.world.shadow(meta.LogID(log.ID()))
		leader := h.leaders[s.role.Epoch]
		if end > s.durable || leader != nil && leader.role.Epoch == s.role.Epoch && !s.agree(leader.batches, end) {
			p.world.violate(progress, "broker %d reports %d for %s, which is not durable (%d) or not the leader's", p.id, end, h.name, s.durable)
		}
	}
}
