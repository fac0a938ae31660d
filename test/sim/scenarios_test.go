package sim

import (
	"slices"
	"testing"
	"time"

	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

// scriptedSeeds is how many timings each scripted scenario runs with.
var scriptedSeeds = testenv.Volume[uint64](4, 200)

// newCalmCluster starts voters that all replicate one partition, and returns its count of acknowledged batches.
func newCalmCluster(t *testing.T, seed uint64, replicas ...int32) (*world, func() int64) {
	size := int32(len(replicas))
	w := newWorld(t, seed, size, size, []meta.NewTopic{{Name: "a", Replicas: [][]int32{replicas}}})
	w.watch("a")
	w.startAll()
	acked := w.histories[0].startClients()
	w.pass(5*time.Second + w.upTo(time.Second))
	return w, acked
}

func (w *world) requireProgress(acked func() int64, within time.Duration) {
	before, began := acked(), w.now
	if w.until(func() bool { return acked() > before+3 }); w.now-began > within { // three may have been in flight
		w.violate(liveness, "producing resumed after %v, want at most %v", w.now-began, within)
	}
}

// The controller hears all nodes and none hears it, or the reverse.
func TestOneWayPartitionOfTheController(t *testing.T) {
	// Raft draws each election timeout between one and two seconds, and a split vote takes another.
	const electionTimeoutMax, outage = 2 * time.Second, 30 * time.Second
	runSeeds(t, func(t *testing.T, seed uint64, _ invariant) *world {
		w, acked := newCalmCluster(t, seed, 0, 1, 2)
		old, deaf, began := w.hosts[0].process.quorum.Image().ControllerID, seed%2 == 1, w.now
		others := slices.Delete(slices.Clone(w.hosts), int(old), int(old)+1)
		limit := 2 * electionTimeoutMax
		if deaf { // its heartbeats arrive until it finds that it has no quorum
			limit += electionTimeoutMax
		}
		for _, h := range others {
			from, to := old, h.id
			if deaf {
				from, to = to, from
			}
			w.blocked[route{from, to, true}], w.blocked[route{from, to, false}] = began+outage, began+outage
		}
		w.until(func() bool {
			return !w.hosts[old].process.controls() && slices.ContainsFunc(others, func(h *host) bool { return h.process.controls() })
		})
		if t.Logf("deaf %t: replaced after %v", deaf, w.now-began); w.now-began > limit {
			w.violate(liveness, "the controller was not replaced within %v", limit)
		}
		term := func() uint64 { return others[0].process.quorum.Raft.BasicStatus().GetTerm() }
		elected := term()
		w.requireProgress(acked, 20*time.Second)
		if w.heal(acked); term() != elected {
			w.violate(liveness, "the old controller raised the term from %d to %d", elected, term())
		}
		w.checkReplicas()
		return w
	}, scriptedSeeds)
}

// Two successive majorities of five nodes share only one node, which loses power in between.
func TestPowerLossBetweenTwoMajorities(t *testing.T) {
	const phase = 30 * time.Second
	runSeeds(t, func(t *testing.T, seed uint64, _ invariant) *world {
		w, acked := newCalmCluster(t, seed, 0, 1, 2, 3, 4)
		ids := w.someBrokers(5)
		first, shared, second := ids[:2], w.hosts[ids[2]], ids[3:]
		pause := func(ids []int32) {
			for _, id := range ids {
				w.hosts[id].process.pauseFor(phase)
			}
		}
		end := w.now + phase
		pause(first)
		w.requireProgress(acked, phase)
		w.pass(end - w.now)

		pause(second)
		shared.process.stop(true)
		w.start(shared)
		committed := w.image.Index
		// Only the paused nodes are sure to have every record, so the partition may wait for them. The quorum does not.
		if w.pass(phase - time.Second); w.image.Index == committed || w.image.Alive(second[0]) || !w.image.Alive(first[0]) {
			w.violate(liveness, "the second majority did not take over")
		}
		w.heal(acked)
		w.checkReplicas()
		return w
	}, scriptedSeeds)
}
