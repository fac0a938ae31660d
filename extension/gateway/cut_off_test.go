package gateway

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
)

func TestWaitingReadFailsOnlyIfTheBrokerStaysCutOff(t *testing.T) {
	for lasts, want := range map[time.Duration]error{0: nil, broker.CutOffTimeout / 2: nil, 2 * broker.CutOffTimeout: errCutOff} {
		synctest.Test(t, func(t *testing.T) {
			g, began := &Gateway{draining: t.Context()}, time.Now()
			err := g.failIfCutOff(t.Context(), func() bool { return time.Since(began) < lasts })
			if !errors.Is(err, want) || time.Since(began) > lasts+retryPauseMax {
				t.Errorf("cut off for %v: %v after %v, want %v", lasts, err, time.Since(began), want)
			}
		})
	}
}
