package client

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallbacksAmongRecordsWithoutOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		p := n.producer(n.connect(t, Config{}), ProducerConfig{Linger: time.Second})
		var offsets []int64
		for _, without := range []int{2, 0, 3} {
			n.send(p, without, nil)
			n.send(p, 1, func(r Result, _ error) { offsets = append(offsets, r.Offset) })
		}
		n.send(p, 2, nil)
		n.check(p.Flush(t.Context()))
		if want := []int64{2, 3, 7}; !slices.Equal(offsets, want) || n.stored.Load() != 10 {
			t.Errorf("the callbacks got the offsets %v, want %v; stored %d of 10 records", offsets, want, n.stored.Load())
		}
	})
}
