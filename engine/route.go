package engine

import (
	"context"
	"errors"
	"math/bits"
	"sync"
)

// ShardsMax is how many shards an engine can have: the bits of a word.
const ShardsMax = 64

// pinRoutes keeps every log on its shard until the caller read-unlocks the result, so what it sends to a shard
// arrives before the notice that a log has left. Any stripe will do, because a move locks them all. Senders name a
// shard that they are about to send to, and so share no lock with the senders of other shards.
func (e *Engine) pinRoutes(shard int32) *sync.RWMutex {
	stripe := &e.shards[shard].inbox.routing
	stripe.RLock()
	return stripe
}

// reroute runs change, which assigns a log to a shard, while no routes are pinned.
func (e *Engine) reroute(change func()) {
	for _, s := range e.shards {
		s.inbox.routing.Lock()
		defer s.inbox.routing.Unlock()
	}
	change()
}

// Append implements API. A group whose logs live on several shards goes to each
// of them whole, and each takes its own appends of it.
func (e *Engine) Append(group *AppendGroup) {
	if len(e.shards) > 1 && len(group.Appends) > 0 {
		e.appendSplit(group)
		return
	}
	group.routeToFirstShard()
	if !e.shards[0].inbox.send(message{group: group}) {
		group.refuse(0, ErrClosed)
	}
}

func (g *AppendGroup) routeToFirstShard() {
	for i := range g.Appends {
		g.Appends[i].shard = 0
	}
	g.expect(1)
}

func (e *Engine) appendSplit(group *AppendGroup) {
	routes := e.pinRoutes(group.Appends[0].Log.home.Load())
	touched := uint64(0)
	for i := range group.Appends {
		a := &group.Appends[i]
		a.shard = a.Log.home.Load()
		touched |= 1 << a.shard
	}
	group.expect(bits.OnesCount64(touched))
	gone := uint64(0)
	for rest := touched; rest != 0; rest &= rest - 1 {
		n := bits.TrailingZeros64(rest)
		if !e.shards[n].inbox.send(message{group: group}) {
			gone |= 1 << n
		}
	}
	routes.RUnlock()
	// Without the lock: an owner may append again.
	for ; gone != 0; gone &= gone - 1 {
		group.refuse(bits.TrailingZeros64(gone), ErrClosed)
	}
}

// expect sets the counters of a group that goes to so many shards.
func (g *AppendGroup) expect(shards int) {
	g.unconsumed.Store(int32(len(g.Appends) + shards))
	g.unanswered.Store(int32(len(g.Appends) + 1))
}

// Read implements API. For one whose logs live on several shards, see joined.
func (e *Engine) Read(read *Read) {
	read.state.deadline = e.options.Monotonic() + max(read.Wait, 0)
	lead, sent := e.shards[0], false
	if len(e.shards) == 1 || len(read.Parts) == 0 {
		read.state.lead, read.state.split = lead, false
		sent = lead.inbox.send(message{read: read})
	} else {
		routes := e.pinRoutes(read.Parts[0].Log.home.Load())
		touched := uint64(0)
		for i := range read.Parts {
			touched |= 1 << read.Parts[i].Log.home.Load()
		}
		if read.state.split = bits.OnesCount64(touched) > 1; read.state.split {
			routes.RUnlock()
			e.join(read, touched)
			return
		}
		lead = e.shards[bits.TrailingZeros64(touched)]
		read.state.lead = lead
		sent = lead.inbox.send(message{read: read})
		routes.RUnlock()
	}
	if !sent {
		refuseRead(read, ErrClosed)
	}
}

// Cancel implements API.
func (e *Engine) Cancel(read *Read) {
	if x := read.state.joined; x != nil && read.state.split {
		x.stop(nil)
	} else if lead := read.state.lead; lead != nil {
		lead.inbox.send(message{cancel: read})
	}
}

// callOwner runs f as a job on the shard where the log of the id lives, or would,
// again where the log has moved before f could begin.
func (e *Engine) callOwner(ctx context.Context, id LogID, f func(j *job) error) error {
	for {
		c := &call{ended: make(chan struct{}), run: func(j *job) error {
			if err := j.shard.volume.err(); err != nil {
				return err
			}
			if err := j.awaitArrival(id); err != nil {
				return err
			}
			if l, ok := e.registry.get(id); ok && !j.shard.owns(l) {
				return errMoved
			}
			return f(j)
		}}
		s, err := e.sendTo(id, message{call: c})
		if err != nil {
			return err
		}
		if err := e.await(ctx, c, s.volume.life.Load()); !errors.Is(err, errMoved) {
			return err
		}
	}
}

// sendTo sends m to the shard where the log of the id lives, or would, and returns that shard.
func (e *Engine) sendTo(id LogID, m message) (s *shard, err error) {
	defer e.pinRoutes(0).RUnlock()
	if l, ok := e.registry.get(id); ok {
		s = e.shards[l.home.Load()]
	} else {
		v, err := e.locate(id)
		if err != nil {
			return nil, err
		}
		slot, _ := v.placement.of(id)
		s = v.shards[slot]
	}
	if !s.inbox.send(m) {
		return nil, ErrClosed
	}
	return s, nil
}
