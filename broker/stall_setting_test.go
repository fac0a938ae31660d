package broker

import (
	"testing"
	"time"

	"ringlog/meta"
)

func TestAChosenLagTurnsTheDefaultStallLimitOff(t *testing.T) {
	const lag, stall = "replica.lag.time.max.ms", "ringlog.replica.stall.ms"
	for _, c := range []struct {
		set  map[string]string
		want time.Duration
	}{{nil, 300 * time.Millisecond}, {map[string]string{lag: "10000"}, 0}, {map[string]string{lag: "30000", stall: "700"}, 700 * time.Millisecond}, {map[string]string{stall: "0"}, 0}} {
		defaults, err := meta.NewDefaults(c.set)
		if err != nil {
			t.Fatal(err)
		}
		if got := stallMax(defaults); got != c.want {
			t.Errorf("with %v the limit is %v, want %v", c.set, got, c.want)
		}
	}
}
