package node

import (
	"testing"

	"ringlog/meta"
)

func TestSegmentJitterReachesTheEngine(t *testing.T) {
	defaults, err := meta.NewDefaults(map[string]string{"log.roll.jitter.ms": "700"})
	if err != nil {
		t.Fatal(err)
	}
	for want, configs := range map[int64]map[string]string{700: nil, 900: {"segment.jitter.ms": "900"}} {
		config := defaults.Topic(&meta.Topic{Configs: configs})
		if got := LogConfig(&config).SegmentJitterMillis; got != want {
			t.Errorf("%v: jitter %d, want %d", configs, got, want)
		}
	}
}
