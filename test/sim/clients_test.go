package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication"
	"ringlog/test/kit/simengine"
)

// toLeader sends a request to the leader that a random broker names, which may have been deposed.
func (h *history) toLeader(serve func(*process)) {
	if asked := pick(h.world, h.world.hosts...).process; asked != nil && asked.view != nil {
		h.world.request(h.in(asked.view).Leader, func(p *process) {
			if p.logs[h] != nil {
				serve(p)
			}
		})
	}
}

func (w *world) value() string {
	return fmt.Sprint(w.random.Uint64(), strings.Repeat("x", w.random.IntN(600)))
}

// producer is idempotent and has up to three batches in flight, once its first is acknowledged.
type producer struct {
	*history
	id   int64
	sent []record.Batch
	done int // how many are acknowledged
}

func (c *producer) step() {
	w := c.world
	if c.id < 0 {
		c.toLeader(func(p *process) {
			p.allocateProducerID(func(id int64) {
				if c.id < 0 {
					c.id = id
				}
			})
		})
		return
	}
	if len(c.sent)-c.done < min(3, 1+c.done) && !w.quiet {
		options := record.BuilderOptions{Idempotent: true, ProducerID: c.id, BaseSequence: int32(2 * len(c.sent))}
		c.sent = append(c.sent, simengine.Batch(options, "a", w.value(), "b", "b"))
	}
	for i := c.done; i < len(c.sent); i++ {
		c.produce(c.sent[i], func(err error) {
			if err == nil {
				c.done = max(c.done, i+1)
			}
		})
	}
}

// produce sends a batch with acks=all. The response can be lost or duplicated.
func (h *history) produce(batch record.Batch, done func(error)) {
	w := h.world
	h.toLeader(func(p *process) {
		p.submit(h, nil, engine.Append{Batch: batch, DeadlineMillis: w.millis() + 5000}, func(a *engine.Append) {
			if a.Err == nil {
				h.checkAcknowledged(batch, a.BaseOffset)
			} else if errors.Is(a.Err, replica.ErrDuplicateSequence) && h.sequences[producerEpoch{batch.ProducerID(), batch.ProducerEpoch()}] <= batch.LastSequence() {
				w.violate(acknowledged, "%s calls an uncommitted batch a duplicate", h.name)
			}
			w.transmit(func() { done(a.Err) })
		})
	})
}

// produceLeaderOnly uses acks=1, which makes logs diverge.
func (h *history) produceLeaderOnly() {
	if w := h.world; !w.quiet {
		h.toLeader(func(p *process) {
			p.submit(h, nil, engine.Append{Batch: simengine.Batch(record.BuilderOptions{}, "c", w.value()), LeaderOnly: p.leaseValid()}, func(a *engine.Append) {
				if p.acknowledgedAlone == nil {
					p.acknowledgedAlone = map[meta.TopicID]int64{}
				}
				if a.Err == nil && a.LeaderOnly {
					p.acknowledgedAlone[h.topic] = max(p.acknowledgedAlone[h.topic], a.BaseOffset+1)
				}
			})
		})
	}
}

// appendStale offers a replica a batch under an old cursor or leader epoch.
func (h *history) appendStale() {
	h.world.request(pick(h.world, h.world.hosts...).id, func(p *process) {
		if log := p.logs[h]; log != nil {
			s := log.State()
			batch := simengine.Batch(record.BuilderOptions{BaseOffset: s.Next, LeaderEpoch: s.Role.Epoch}, "stale", "stale")
			cursor := pick(h.world, 0, max(s.Role.Cursor, 1)-1)
			p.submit(h, nil, engine.Append{Batch: batch, Cursor: cursor, CheckEpoch: true, Epoch: s.Role.Epoch - 1}, func(*engine.Append) {})
		}
	})
}

func (h *history) consume() {
	w := h.world
	w.request(pick(w, w.hosts...).id, func(p *process) {
		if p.logs[h] != nil {
			p.scan(h, max(0, h.committed.end()-w.random.Int64N(30)), func([]record.Batch, error) {})
		}
	})
}

func (h *history) listOffsets() {
	want := h.acknowledged
	h.toLeader(func(p *process) {
		p.await(h, replication.Wait{Ticket: p.nodeOf(h).Ticket()}, func(ok bool) {
			if ok && p.logs[h].Frontiers().HighWatermark < want && !(p.stale && p.logs[h].State().Role.BelowMinISR) {
				h.world.violate(noRegression, "the latest offset of %s on broker %d is below the acknowledged %d", h.name, p.id, want)
			}
		})
	})
}

// startClients returns a count of the acknowledged batches.
func (h *history) startClients() func() int64 {
	w, c := h.world, &producer{history: h, id: -1}
	w.repeat(300*ms, c.step)
	w.repeat(time.Second, h.produceLeaderOnly)
	w.repeat(time.Second, h.appendStale)
	w.repeat(time.Second, h.consume)
	w.repeat(300*ms, h.listOffsets)
	return func() int64 { return int64(c.done) }
}
