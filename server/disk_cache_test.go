package server

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAWalkWithoutProgressTimesOut(t *testing.T) {
	for pause, hangs := range map[time.Duration]bool{probeTimeout / 4: false, 3 * probeTimeout: true} {
		synctest.Test(t, func(t *testing.T) {
			ended := make(chan struct{})
			err := whileAdvancing(probeTimeout, func(steps *atomic.Int64) error {
				defer close(ended)
				for range 20 {
					steps.Add(1)
					<-time.After(pause)
				}
				return nil
			})
			if <-ended; (err != nil) != hangs {
				t.Errorf("a step every %v: %v", pause, err)
			}
		})
	}
}
