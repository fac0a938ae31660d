package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

const (
	largeBrokers    = 128
	largePartitions = 48_000
)

func newLargeCluster(t *testing.T, seed uint64) *world {
	topics := make([]meta.NewTopic, largePartitions/12)
	for i := range int32(largePartitions) {
		topic := &topics[i/12]
		topic.Name = fmt.Sprint("topic-", i/12)
		topic.Replicas = append(topic.Replicas, []int32{i % largeBrokers, (i + 1) % largeBrokers, (i + 2) % largeBrokers})
	}
	w := newWorld(t, seed, largeBrokers, 5, topics)
	w.metadataOnly = true
	w.startAll()
	w.pass(5*time.Second + w.upTo(2*time.Second))
	return w
}

// timeUntilAll returns how long it takes until the image of every running broker meets a condition.
func (w *world) timeUntilAll(meets func(*meta.Image) bool) time.Duration {
	began := w.now
	w.until(func() bool {
		return !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.process != nil && !meets(h.process.quorum.Image()) })
	})
	return w.now - began
}

func TestLargeClusterFailsOver(t *testing.T) {
	testenv.SoakOnly(t)
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newLargeCluster(t, seed)
			size := len(meta.AppendImage(nil, w.image))
			if t.Logf("snapshot of %d bytes", size); size >= 50e6 || w.image.PartitionCount() != largePartitions {
				t.Errorf("%d partitions take %d bytes", w.image.PartitionCount(), size)
			}
			w.failOver(false, 2*time.Second)
			w.failOver(true, 11*time.Second) // the session has to time out
		})
	}
}

// failOver stops the controller. All brokers must know the new leaders of its partitions within limit.
func (w *world) failOver(powerLost bool, limit time.Duration) {
	old := w.image.ControllerID
	w.hosts[old].process.stop(powerLost)
	elected := w.timeUntilAll(func(image *meta.Image) bool { return image.ControllerID >= 0 && image.ControllerID != old })
	moved := elected + w.timeUntilAll(func(image *meta.Image) bool { return !image.Alive(old) })
	w.t.Logf("power lost %t: new controller after %v, new partition leaders after %v", powerLost, elected, moved)
	if elected > 2*time.Second || moved > limit || w.violated != "" {
		w.t.Errorf("want at most 2s and %v %s", limit, w.violation)
	}
	for topic, p := range w.image.Partitions() {
		if !w.image.Alive(p.Leader) {
			w.t.Fatalf("%s-%d has no leader", topic.Name, p.ID)
		}
	}
}
