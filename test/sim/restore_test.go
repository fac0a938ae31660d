package sim

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"

	"ringlog/engine"
	"ringlog/engine/disk/crash"
	"ringlog/meta"
	"ringlog/raftctl/raftnode"
	"ringlog/replication"
	"ringlog/replication/salvage"
)

// runElector stands in for the broker's survey loop.
func (p *process) runElector(elector *replication.Elector) {
	w, image, asked := p.world, p.view, p.world.now
	items, brokers := elector.Plan(asked, image)
	var summaries []replication.LogSummary
	for _, broker := range brokers {
		p.send(broker, func(peer *process) {
			if peer.nodes != nil {
				var response []replication.LogSummary
				for _, node := range peer.nodes {
					response = append(response, node.Survey(items)...)
				}
				peer.send(p.id, func(*process) { summaries = append(summaries, response...) })
			}
		})
	}
	p.after(20*ms+w.upTo(200*ms), func() {
		if command := elector.Decide(asked, image, items, summaries); len(command.Verdicts) > 0 {
			p.propose(command.At(image), ignoreOutcome)
		}
		p.runElector(elector)
	})
}

// setAside stands in for the salvage store, which is slow and sometimes full. A partition that has always had a
// leader must not need it, except for records that this process has acknowledged alone.
func (p *process) setAside(log *engine.Log, request salvage.Request, done func(undo func(), err error)) {
	w := p.world
	w.trace("%d sets aside %s from %d", p.id, request.Topic, request.From)
	acknowledged := request.Reason == salvage.ReasonUnreplicated && request.From < p.acknowledgedAlone[request.TopicID]
	if !acknowledged && slices.ContainsFunc(w.histories, func(h *history) bool { return h.topic == request.TopicID && !h.interrupted }) {
		w.violate(deletion, "broker %d sets aside records of %s after ordinary failovers", p.id, request.Topic)
	}
	p.after(w.upTo(300*ms), func() { done(func() {}, pick(w, nil, nil, nil, salvage.ErrUnavailable)) })
}

// replay applies all stored entries after an image.
func (w *world) replay(store *raftStore, image *meta.Image) *meta.Image {
	if last, _ := store.LastIndex(); last > image.Index {
		entries, err := store.Entries(image.Index+1, last+1, 1<<30)
		w.must(err)
		for _, entry := range entries {
			if content, _ := raftnode.Decode(entry); content.Command != nil {
				image, _, _, _ = meta.Apply(image, entry.GetIndex(), content.Command)
			}
		}
	}
	return image
}

// rejoin restarts a process whose metadata log has diverged, with a snapshot from the others.
func (p *process) rejoin() {
	if !p.stale {
		p.world.violate(metadata, "node %d was never restored: %v", p.id, p.quorum.Err())
	}
	p.stop(false)
	p.store = nil
	p.world.start(p.host)
}

// backup is an atomic snapshot of a host's disk.
type backup struct {
	disk    *crash.Disk
	store   *raftStore
	shadows map[meta.LogID]shadow
}

func (w *world) backUp(h *host) backup {
	b := backup{disk: h.disk.Crash(w.random.Uint64()), shadows: make(map[meta.LogID]shadow)}
	snapshot, _ := h.store.MemoryStorage.Snapshot()
	hard, _, _ := h.store.InitialState()
	b.store = w.newRaftStore(snapshot)
	ready := &raft.Ready{HardState: hard}
	if last, _ := h.store.LastIndex(); last > snapshot.Metadata.GetIndex() {
		ready.Entries, _ = h.store.Entries(snapshot.Metadata.GetIndex()+1, last+1, 1<<30)
	}
	w.must(b.store.Save(ready))
	for _, history := range w.histories {
		if log, hosted := history.in(w.image).Log(h.id); hosted {
			saved := *w.shadow(log.ID)
			saved.batches = slices.Clone(saved.batches)
			b.shadows[log.ID] = saved
		}
	}
	return b
}

// restore puts a backup on a host that is down.
func (w *world) restore(h *host, b backup) {
	w.trace("%d is restored from a copy", h.id)
	h.disk, h.store, h.stale = b.disk, b.store, true
	for id, saved := range b.shadows {
		w.shadows[id] = &saved
	}
}

// runStaleRestore brings one node back from an older copy of its disk, usually after all nodes have lost power.
// The nodes start in any order, some long after the others.
func runStaleRestore(t *testing.T, seed uint64, hunted invariant) *world {
	topics := []meta.NewTopic{{Name: "a", Replicas: [][]int32{{0, 1, 2}}}, {Name: "b", Replicas: [][]int32{{2, 0, 1}}}}
	w := newWorld(t, seed, 3, 3, topics)
	w.hunted = hunted
	w.watch("a")
	w.watch("b")
	w.startAll()
	counters := []func() int64{w.histories[0].startClients(), w.histories[1].startClients()}
	w.until(func() bool {
		w.hosts[0].process.finalize()
		return w.image.Level() == meta.LevelMax
	})
	w.pass(3*time.Second + w.upTo(time.Second))
	victim := pick(w, w.hosts...)
	saved := w.backUp(victim)
	if w.pass(w.upTo(pick(w, time.Second, 8*time.Second))); w.oneIn(2) { // the copy misses an election too
		pick(w, w.hosts...).process.restart(false)
		w.pass(time.Second)
		w.quiet = true
		w.awaitSync()
		w.quiet = false
		w.pass(time.Second)
	}
	down := w.hosts
	if w.oneIn(4) {
		down = []*host{victim}
	}
	for _, h := range down {
		h.process.stop(true)
	}
	w.restore(victim, saved)
	for _, h := range down {
		w.after(w.upTo(pick(w, 100*ms, 5*time.Second, 40*time.Second)), func() { w.start(h) })
	}
	w.pass(41 * time.Second)
	w.heal(counters...)
	w.checkReplicas()
	return w
}

func TestStaleRestore(t *testing.T) { runSeeds(t, runStaleRestore, scriptedSeeds) }

// runLoneStaleLeader kills all replicas of a partition, whose brokers do not vote. One returns from an older copy, leads
// alone, takes acks=1 writes and may restart. The others return in any order, and every committed record must survive.
func runLoneStaleLeader(t *testing.T, seed uint64, hunted invariant) *world {
	replicas := [][]int32{{1, 2}, {1, 2, 3}, {1, 2, 3, 4, 5}}[seed%3]
	w := newWorld(t, seed, int32(len(replicas))+1, 1, []meta.NewTopic{{Name: "a", Replicas: [][]int32{replicas}}})
	w.hunted = hunted
	history := w.watch("a")
	w.startAll()
	acked := history.startClients()
	w.until(func() bool {
		w.hosts[0].process.finalize()
		return w.image.Level() == meta.LevelMax
	})
	w.pass(2*time.Second + w.upTo(time.Second))
	victim := pick(w, w.hosts[1:]...)
	saved := w.backUp(victim)
	w.pass(time.Second + w.upTo(pick(w, time.Second, 6*time.Second)))
	for _, h := range w.hosts[1:] {
		h.process.stop(w.oneIn(2))
	}
	w.restore(victim, saved)
	w.start(victim)
	for range 1 + w.random.IntN(2) {
		if w.pass(4*sessionTimeout + w.upTo(2*time.Second)); w.oneIn(2) {
			victim.process.restart(w.oneIn(2))
		}
	}
	for _, h := range w.hosts[1:] {
		if h != victim {
			w.after(w.upTo(pick(w, 100*ms, 5*time.Second)), func() { w.start(h) })
		}
	}
	w.pass(outageMax)
	w.heal(acked)
	w.checkReplicas()
	return w
}

func TestLoneStaleLeader(t *testing.T) { runSeeds(t, runLoneStaleLeader, scriptedSeeds) }

// A node that starts without its mount must not replace itself while the disk has the last complete copy.
func TestUnmountedDiskKeepsTheLastCopy(t *testing.T) {
	runSeeds(t, func(t *testing.T, seed uint64, _ invariant) *world {
		topic := meta.NewTopic{Name: "a", Replicas: [][]int32{{0, 1}}}
		w := newWorld(t, seed, 5, 5, []meta.NewTopic{topic})
		history := w.watch("a")
		w.startAll()
		acked := history.startClients()
		w.pass(3*time.Second + w.upTo(time.Second))
		emptied, unmounted := w.hosts[0], w.hosts[1]
		var mounted host
		for _, h := range w.hosts[:2] {
			h.process.stop(true)
			if h == unmounted {
				mounted = *h
			}
			h.directory[0]++
			h.store, h.disk = nil, crash.New(crash.Options{Seed: w.random.Uint64()})
		}
		w.start(emptied)
		w.until(func() bool { return emptied.process != nil })
		w.start(unmounted)
		if w.pass(30 * time.Second); unmounted.store != nil {
			w.violate(deletion, "the node joined without the last copy")
		}
		*unmounted = mounted // its next attempt finds the disk
		w.heal(acked)
		w.checkReplicas()
		return w
	}, scriptedSeeds)
}
