package sim

import (
	"slices"
	"testing"
	"time"
)

// slowness delays each turn of a host's engine, and each of its replication frames.
type slowness struct{ disk, link time.Duration }

func (w *world) slowDown(h *host, s slowness, d time.Duration) {
	w.trace("%d is slow by %v for %v", h.id, s, d)
	h.slowness = s
	w.after(d, func() { h.slowness = slowness{} })
}

// A follower that is frozen, or has a slow disk or link, leaves the ISR long before it lags or is fenced.
func TestSlowFollowerDoesNotStopProducers(t *testing.T) {
	const outage = 8 * time.Second
	runSeeds(t, func(t *testing.T, seed uint64, _ invariant) *world {
		replicas := []int32{0, 1, 2, 3, 4}[:3+2*(seed%2)]
		w, acked := newCalmCluster(t, seed, replicas...)
		w.lagMax, w.stallMax = 10*time.Second, 300*ms
		for _, h := range w.hosts {
			h.process.do(h.process.applyImage)
		}
		a := w.histories[0]
		leader := w.hosts[a.in(w.image).Leader]
		slow := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h != leader && !h.process.controls() })]
		switch seed % 3 {
		case 0:
			slow.process.pauseFor(outage)
		case 1:
			w.slowDown(slow, slowness{disk: time.Second}, outage)
		case 2:
			w.slowDown(slow, slowness{link: time.Second}, outage)
		}
		w.pass(time.Second)
		if isr := a.in(w.image).ISR; len(isr) != len(replicas)-1 || slices.Contains(isr, slow.id) || leader.process.nodeOf(a).Metrics().StallRemovals != 1 {
			w.violate(liveness, "the ISR is %v after broker %d has stalled", isr, slow.id)
		}
		w.requireProgress(acked, 2500*ms) // the producer alone can take 2.4 s to send four batches
		w.pass(outage)
		w.heal(acked)
		w.checkReplicas()
		return w
	}, scriptedSeeds)
}

// Slow disks and links come on top of the random faults.
func TestClusterWithSlowNodes(t *testing.T) {
	runSeeds(t, func(t *testing.T, seed uint64, _ invariant) *world {
		w := newCluster(t, seed, "", "a", "b")
		w.stallMax = pick(w, 50*ms, 300*ms)
		counters := []func() int64{w.histories[0].startClients(), w.histories[1].startClients()}
		w.repeat(2*time.Second, func() {
			if w.faulty {
				w.slowDown(pick(w, w.hosts...), pick(w, slowness{disk: w.upTo(time.Second)}, slowness{link: w.upTo(time.Second)}), w.upTo(5*time.Second))
			}
		})
		w.after(w.upTo(10*time.Second), w.injectFaults)
		w.pass(30 * time.Second)
		w.heal(counters...)
		w.checkReplicas()
		return w
	}, *seeds/4)
}
