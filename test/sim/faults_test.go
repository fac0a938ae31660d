package sim

import (
	"slices"
	"time"

	"ringlog/engine/disk/crash"
	"ringlog/meta"
)

const outageMax = 15 * time.Second

// injectFaults uses a random subset of the faults, so that rare combinations are common in some runs.
func (w *world) injectFaults() {
	faults := []func(*process){
		(*process).crash, (*process).blackout, (*process).shutDown, (*process).replaceDisk, (*process).pause,
		(*process).isolate, (*process).blockOneWay, (*process).resetConnections, (*process).stallDisk, (*process).stallView,
		(*process).elect, (*process).reassign, (*process).nominate, (*process).finalize,
	}
	w.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	faults = faults[:3+w.random.IntN(len(faults)-2)]
	w.repeat(pick(w, 500*ms, time.Second, 2*time.Second), func() {
		if p := pick(w, w.hosts...).process; w.faulty && p != nil && !p.paused {
			pick(w, faults...)(p)
		}
	})
}

// outage returns a duration, on either side of the cluster's timeouts.
func (p *process) outage(kind string) time.Duration {
	d := p.world.upTo(pick(p.world, 300*ms, 3*time.Second, outageMax))
	p.world.trace("%d is %s for %v", p.id, kind, d)
	return d
}

func (p *process) restart(powerLost bool) {
	if p != nil && p.running() {
		p.stop(powerLost)
		p.world.after(p.outage("down"), func() { p.world.start(p.host) })
	}
}

// crash waits until the engine is busy, when a crash does most harm.
func (p *process) crash() {
	switch w := p.world; {
	case !p.running() || !w.faulty:
	case p.engine == nil || p.disk.InFlight() > 0:
		p.restart(w.oneIn(2))
	default:
		w.after(3*ms, p.crash)
	}
}

func (p *process) blackout() {
	if p.world.oneIn(3) {
		for _, h := range p.world.hosts {
			h.process.restart(true)
		}
	}
}

// shutDown hands over leadership first. The engine still stops abruptly.
func (p *process) shutDown() {
	p.propose(meta.FenceBroker{ID: p.id, Epoch: p.epoch, Stopped: true}, func(meta.Result, error) {
		p.quorum.Resign()
		p.world.after(25*ms, func() { p.restart(false) })
	})
}

// replaceDisk happens once per run, because two lost disks can lose data.
func (p *process) replaceDisk() {
	w := p.world
	if slices.ContainsFunc(w.hosts, func(h *host) bool { return h.directory[0] > 1 }) {
		return
	}
	w.trace("%d loses its disk", p.id)
	for _, h := range w.histories {
		if m := h.in(w.image); len(m.ISR) == 0 && slices.Equal(m.ELR, []int32{p.id}) {
			w.lostLastCopy = p.host
		}
	}
	p.restart(true)
	p.directory[0]++
	p.store, p.disk = nil, crash.New(crash.Options{Seed: w.random.Uint64()})
}

func (p *process) pause() { p.pauseFor(p.outage("paused")) }

func (p *process) pauseFor(d time.Duration) {
	p.paused = true
	p.world.after(d, func() {
		held := p.held
		p.paused, p.held = false, nil
		for _, input := range held {
			p.do(input)
		}
	})
}

// isolate cuts a host off from replication, from the quorum, or from both. Clients still reach it.
func (p *process) isolate() {
	w := p.world
	until := w.now + p.outage("isolated")
	for _, replication := range pick(w, []bool{true}, []bool{false}, []bool{true, false}) {
		for _, h := range w.hosts {
			if h != p.host {
				w.blocked[route{p.id, h.id, replication}], w.blocked[route{h.id, p.id, replication}] = until, until
			}
		}
	}
}

func (p *process) blockOneWay() {
	w := p.world
	if to := pick(w, w.hosts...).id; to != p.id {
		until := w.now + p.outage("unheard by a peer")
		w.blocked[route{p.id, to, true}], w.blocked[route{p.id, to, false}] = until, until
	}
}

func (p *process) resetConnections() {
	for _, c := range p.pipes {
		c.Close()
	}
	p.pipes = nil
}

func (p *process) stallDisk() { p.diskStall = p.world.now + p.outage("waiting for its disk") }
func (p *process) stallView() { p.viewStall = p.world.now + p.outage("not applying metadata") }

func (p *process) elect() {
	p.propose(meta.ElectLeaders{Elections: []meta.Election{{Topic: pick(p.world, p.world.histories...).topic, Leader: p.id}}}, ignoreOutcome)
}

func (p *process) reassign() {
	w := p.world
	move := meta.Reassignment{Topic: pick(w, w.histories...).topic, Replicas: w.someBrokers(pick(w, 0, 2, 3, 3, 4))} // none cancels
	p.propose(meta.ReassignPartitions{Partitions: []meta.Reassignment{move}}, ignoreOutcome)
}

func (p *process) nominate() {
	p.propose(meta.NominateVoters{IDs: p.world.someBrokers(3)}, ignoreOutcome)
}

func (p *process) finalize() { p.propose(meta.RaiseLevel{Level: meta.LevelMax}, ignoreOutcome) }

func (w *world) someBrokers(count int) (ids []int32) {
	for _, id := range w.random.Perm(len(w.hosts))[:count] {
		ids = append(ids, int32(id))
	}
	return ids
}
