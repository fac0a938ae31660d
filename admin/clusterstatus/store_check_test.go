package clusterstatus

import (
	"testing"
	"testing/synctest"

	"ringlog/admin/health"
)

func TestStatusWaitsBrieflyForTheStoreCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			kind    health.Kind
			fetches int
			healthy bool
		}{{health.TierStoreUnchecked, 3, true}, {health.TierStoreUnchecked, 100, false}, {"disk-offline", 1, false}} {
			left := c.fetches
			got, err := AwaitStoreCheck(t.Context(), func() (Status, error) {
				if left--; left < 0 {
					return Status{Healthy: true}, nil
				}
				return Status{Findings: []health.Problem{{Kind: c.kind, Unhealthy: true}}}, nil
			})
			if err != nil || got.Healthy != c.healthy {
				t.Errorf("%+v: healthy %t, %v", c, got.Healthy, err)
			}
		}
	})
}
