package sim

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

const quickSeeds = 12

var (
	firstSeed = flag.Uint64("sim.first", testenv.Seed(), "the first seed")
	seeds     = flag.Uint64("sim.seeds", testenv.Volume[uint64](quickSeeds, 10_000), "how many seeds to run")
)

// scenario runs one seed until its end or a violation.
type scenario func(t *testing.T, seed uint64, hunted invariant) *world

// newCluster starts four brokers, three of them voters, on a faulty network. Each topic has one partition.
func newCluster(t *testing.T, seed uint64, hunted invariant, names ...string) *world {
	var topics []meta.NewTopic
	for i, name := range names {
		first := int32(i)
		topics = append(topics, meta.NewTopic{Name: name, Replicas: [][]int32{{first % 4, (first + 1) % 4, (first + 2) % 4}}})
	}
	w := newWorld(t, seed, 4, 3, topics)
	for _, name := range names {
		w.watch(name)
	}
	for _, h := range w.hosts {
		h.silenceTimeout = pick(w, 0, 1500*ms, silenceTimeout, silenceTimeout, silenceTimeout, 4*time.Second)
	}
	w.hunted, w.faulty = hunted, true
	w.startAll()
	return w
}

func runCluster(t *testing.T, seed uint64, hunted invariant) *world {
	w := newCluster(t, seed, hunted, "a", "b", "offsets")
	counters := []func() int64{w.histories[0].startClients(), w.histories[1].startClients(), w.histories[2].startGroup()}
	w.repeat(100*ms, w.checkStaleCommand)
	w.after(w.upTo(4*time.Second), w.injectFaults)
	w.pass(30 * time.Second)
	w.heal(counters...)
	w.checkReplicas()
	return w
}

// heal ends the faults, waits until every client's counter rises, and stops the clients.
func (w *world) heal(counters ...func() int64) {
	w.faulty, w.quiet = false, true
	w.pass(3 * time.Second) // delayed messages arrive
	w.awaitSync()
	w.quiet = false
	for i, count := range counters {
		if before := count(); !w.until(func() bool { return count() > before }) {
			w.violate(liveness, "client %d makes no progress", i)
		}
	}
	w.quiet = true
}

func (w *world) awaitSync() {
	if !w.until(func() bool {
		return !slices.ContainsFunc(w.histories, (*history).lagging) && !slices.ContainsFunc(w.hosts, w.absent)
	}) {
		if w.detectedLossOfLastCopy() {
			w.violate(needsOperator, "node %d has lost the last copy of a partition", w.lostLastCopy.id)
		}
		w.violate(liveness, "the cluster does not return to full health")
	}
}

// needsOperator ends a run without failing it: rule 5 of docs/operating/fault-model.md promises detection, not recovery.
const needsOperator invariant = "unattended recovery"

func (w *world) failed() bool { return w.violated != "" && w.violated != needsOperator }

func (w *world) detectedLossOfLastCopy() bool {
	if w.lostLastCopy == nil {
		return false
	}
	_, _, _, err := meta.Apply(w.image, w.image.Index+1, w.lostLastCopy.joining(3))
	return errors.Is(err, meta.ErrLastCopy)
}

// After all three replicas have crashed, the disk of the most complete one hangs and is replaced.
func TestDetectedLossOfTheLastCopyIsWithinTheFaultModel(t *testing.T) {
	if w := runTransactions(t, 3316997369483879169, ""); w.failed() {
		t.Error(w.violation)
	}
}

func (w *world) absent(h *host) bool {
	m, _ := w.image.Member(h.id)
	return h.process == nil || h.process.view == nil || h.process.view.Index != w.image.Index || !w.image.Alive(h.id) || m.Voter != m.Nominated
}

func (h *history) lagging() bool {
	m := h.in(h.world.image)
	return m.Reassigning() || len(m.ISR) < len(m.Replicas) || slices.ContainsFunc(m.Replicas, func(id int32) bool {
		p := h.world.hosts[id].process
		return p == nil || p.logs[h] == nil || p.logs[h].Frontiers().HighWatermark != h.committed.end()
	})
}

// checkReplicas reads every replica in full.
func (w *world) checkReplicas() {
	w.awaitSync()
	unread := 0
	for _, h := range w.histories {
		for _, id := range h.in(w.image).Replicas {
			if p := w.hosts[id].process; p != nil && p.logs[h] != nil {
				unread++
				p.scan(h, 0, func(_ []record.Batch, err error) {
					if unread--; err != nil {
						w.violate(agreement, "broker %d cannot read %s: %v", id, h.name, err)
					}
				})
			}
		}
	}
	if !w.until(func() bool { return unread == 0 }) {
		w.violate(liveness, "%d reads do not finish", unread)
	}
}

func runSeeds(t *testing.T, run scenario, count uint64) {
	for i := range count {
		runSeed(t, run, *firstSeed+i)
	}
}

func runSeed(t *testing.T, run scenario, seed uint64) {
	name := t.Name()
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		if w := run(t, seed, ""); w.failed() {
			t.Errorf("%s\nreplay: go test ./test/sim -run %s -args -sim.first=%d -sim.seeds=1 -sim.trace", w.violation, name, seed)
		}
	})
}

func TestCluster(t *testing.T) { runSeeds(t, runCluster, *seeds) }

func TestEqualSeedsGiveEqualTraces(t *testing.T) {
	seen := make(map[uint64]bool)
	for _, run := range []scenario{runCluster, runTransactions} {
		for i := range 2 + *seeds/50 {
			seed := *firstSeed + i
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				first, second := run(t, seed, "").digest.Sum64(), run(t, seed, "").digest.Sum64()
				if first != second || seen[first] {
					t.Errorf("traces %x and %x; seen for another seed: %t", first, second, seen[first])
				}
				seen[first] = true
			})
		}
	}
}
