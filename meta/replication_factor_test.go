package meta

import "testing"

func TestEvenReplicationFactors(t *testing.T) {
	c := newCluster(t, 1, 2, 3, 4)
	c.create(topic(t, "two", 1, 2))
	c.create(topic(t, "four", 1, 4))
	for name, want := range map[string]int{"two": 2, "four": 4} {
		if got, ok := c.image.Topic(name); !ok || len(got.Partitions[0].Replicas) != want {
			t.Errorf("topic %s: %+v, want %d replicas", name, got, want)
		}
	}
}
