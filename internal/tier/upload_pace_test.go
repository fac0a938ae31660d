package tier

import (
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/pacing"
)

func TestUploadYieldsUnlessItWouldFallBehind(t *testing.T) {
	const step = 10 * time.Nanosecond
	for pace, factor := range map[pacing.Pace]time.Duration{{}: 1, {Slowdown: 8}: 8, {Slowdown: 8, AppendRate: 1 << 40}: 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			var worked time.Duration
			r.options.Pace = func(Log) pacing.Pace {
				<-time.After(step) // no other time passes during an upload
				worked += step
				return pace
			}
			r.produce(7)
			began := time.Now()
			if r.expect(0, 4); worked == 0 || time.Since(began) != factor*worked {
				t.Errorf("%+v: %v of work took %v", pace, worked, time.Since(began))
			}
		})
	}
}
