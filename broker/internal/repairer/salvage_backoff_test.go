package repairer

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

func TestComparisonBackoff(t *testing.T) {
	apply := func(image *meta.Image, command meta.Command) *meta.Image {
		next, _, _, err := meta.Apply(image, image.Index+1, command)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	initial := apply(apply(meta.NewImage(), meta.FormatCluster{ClusterID: "c"}), meta.StartBroker{ID: 1})
	images := map[bool]*meta.Image{false: initial, true: apply(initial, meta.RaiseLevel{Level: meta.LevelMax})}
	failure, repeated := errors.New("first comparison"), errors.New("second comparison")
	for name, c := range map[string]struct {
		first, want       error
		took, pause       time.Duration
		log               meta.LogID
		epoch             int32
		wasFinal, isFinal bool
	}{
		"within the pause":     {first: failure, took: time.Second, pause: 10*time.Second - 1, want: failure},
		"after the pause":      {first: failure, took: time.Second, pause: 10 * time.Second, want: repeated},
		"within the cap":       {first: failure, took: time.Hour, pause: 30*time.Minute - 1, want: failure},
		"after the cap":        {first: failure, took: time.Hour, pause: 30 * time.Minute, want: repeated},
		"another log":          {first: failure, took: time.Second, log: meta.LogID{1}, want: repeated},
		"another leader epoch": {first: failure, took: time.Second, epoch: 1, want: repeated},
		"finalized since":      {first: failure, took: time.Second, isFinal: true, want: repeated},
		"finalized before":     {first: failure, took: time.Second, wasFinal: true, isFinal: true, want: failure},
		"after a success":      {took: time.Second, want: repeated}, // the log may have a second directory
	} {
		synctest.Test(t, func(t *testing.T) {
			g := removalGuard{failed: map[meta.LogID]failedComparison{}}
			s := &suspect{partition: &meta.Partition{LeaderEpoch: 3}}
			first := g.withBackoff(images[c.wasFinal], s, func() error {
				<-time.After(c.took)
				return c.first
			})
			<-time.After(c.pause)
			s.log = c.log
			s.partition.LeaderEpoch += c.epoch
			second := g.withBackoff(images[c.isFinal], s, func() error { return repeated })
			if !errors.Is(first, c.first) || !errors.Is(second, c.want) {
				t.Errorf("%s: got %v and %v, want %v and %v", name, first, second, c.first, c.want)
			}
		})
	}
}
