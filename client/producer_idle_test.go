package client

import (
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

// A broker that has forgotten an idle producer accepts any sequence number. If it rejected the first of several batches
// in flight, it would store the others ahead of the retry.
func TestFirstBatchAfterPauseGoesAlone(t *testing.T) {
	for idle, want := range map[time.Duration]int64{time.Second: 3, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			n := new(fakeNetwork)
			p := n.producer(n.connect(t, Config{}), ProducerConfig{BatchBytes: 1})
			r := Record{Topic: "t", Key: []byte("k")}
			_, err := p.Produce(t.Context(), r)
			n.check(err)
			<-time.After(idle)
			n.cutDown.Store(true)
			for range 3 {
				n.check(p.ProduceAsync(t.Context(), r, nil))
			}
			synctest.Wait()
			n.wantCount("batches in flight after "+idle.String(), n.requests[wire.KindProduce].Load()-1, want)
		})
	}
}
