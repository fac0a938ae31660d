package repairer

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

func TestComparisonBackoff(t *testing.T) {
	failure, repeated := errors.New("first comparison"), errors.New("second comparison")
	for name, c := range map[string]struct {
		first, want error
		took, pause time.Duration
		log         meta.LogID
		epoch       int32
	}{
		"within the pause":     {first: failure, took: time.Second, pause: 10*time.Second - 1, want: failure},
		"after the pause":      {first: failure, took: time.Second, pause: 10 * time.Second, want: repeated},
		"within the cap":       {first: failure, took: time.Hour, pause: 30*time.Minute - 1, want: failure},
		"after the cap":        {first: failure, took: time.Hour, pause: 30 * time.Minute, want: repeated},
		"another log":          {first: failure, took: time.Second, log: meta.LogID{1}, want: repeated},
		"another leader epoch": {first: failure, took: time.Second, epoch: 1, want: repeated},
		"after a success":      {took: time.Second, want: repeated}, // the log may have a second directory
	} {
		synctest.Test(t, func(t *testing.T) {
			g := removalGuard{failed: map[meta.LogID]failedComparison{}}
			s := &suspect{partition: &meta.Partition{LeaderEpoch: 3}}
			first := g.withBackoff(s, func() error {
				<-time.After(c.took)
				return c.first
			})
			<-time.After(c.pause)
			s.log = c.log
			s.partition.LeaderEpoch += c.epoch
			second := g.withBackoff(s, func() error { return repeated })
			if !errors.Is(first, c.first) || !errors.Is(second, c.want) {
				t.Errorf("%s: got %v and %v, want %v and %v", name, first, second, c.first, c.want)
			}
		})
	}
}
