package replica

import (
	"maps"
	"slices"
	"testing"
	"time"
)

func TestMarkersExpireWithTheirProducers(t *testing.T) {
	const start, gone, open, active, recent = 1_700_000_000_000, 1, 2, 3, 4
	p := New(Options{Budget: quietBudget(100).Account("orders-0"), ProducerExpiration: time.Second})
	p.txns.open, p.txns.markers = map[int64]openTxn{open: {}}, map[int64]marker{}
	for _, id := range []int64{gone, open, active} {
		p.txns.setMarker(id, marker{millis: start})
	}
	p.txns.setMarker(recent, marker{millis: start + markerKeepMinMillis + 1})
	p.producers.append(sequenced{producerID: active}, 0, start+2*markerKeepMinMillis)
	for _, step := range []struct {
		nowMillis int64
		want      []int64
	}{
		{0, []int64{gone, open, active, recent}}, // expiry is paused
		{start + markerKeepMinMillis - 1, []int64{gone, open, active, recent}},
		{start + 2*markerKeepMinMillis, []int64{open, active, recent}},
		{start + 2*markerKeepMinMillis + 1000, []int64{open, active, recent}}, // the last producer expires
		{start + 3*markerKeepMinMillis, []int64{open}},
	} {
		p.Sweep(step.nowMillis)
		if got := slices.Sorted(maps.Keys(p.txns.markers)); !slices.Equal(got, step.want) {
			t.Errorf("at %d: markers of %v, want %v", step.nowMillis, got, step.want)
		}
	}
}
