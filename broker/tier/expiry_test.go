package tier

import (
	"testing"

	"ringlog/engine"
	"ringlog/meta"
)

func TestRemoteSegmentsNeedAgreedTimeAndPolicy(t *testing.T) {
	segments := catalogue{{Base: 0, Next: 4, Bytes: 100, AppendedMillis: 1}}
	for _, c := range []struct {
		agreed, held bool
		want         int64
	}{{true, false, 4}, {false, false, 0}, {true, true, 0}} {
		options := Options{ExpiryTime: func() (int64, bool) { return 1000, c.agreed }}
		config := meta.TopicConfig{Delete: true, DeleteHeld: c.held, RetentionMillis: 1, RetentionBytes: -1, Tier: meta.TierConfig{Enabled: true, LocalMillis: -1, LocalBytes: -1}}
		if start, _ := retain(&config, &engine.LogStatus{}, meta.RemoteLog{End: 4}, segments, options.expiryMillis()); start != c.want {
			t.Errorf("%+v: the log starts at %d", c, start)
		}
	}
}

func TestRemoteSegmentsWithFutureStampsExpireOnAnIdleTopic(t *testing.T) {
	segments := catalogue{{Base: 0, Next: 4, Bytes: 100, AppendedMillis: 1 << 50}}
	config := meta.TopicConfig{Delete: true, RetentionMillis: 500, RetentionBytes: -1, Tier: meta.TierConfig{Enabled: true, LocalMillis: -1, LocalBytes: -1}}
	status := engine.LogStatus{Segments: []engine.SegmentStatus{{BaseOffset: 4, NextOffset: 4, AppendedMillis: 1000}}}
	for now, want := range map[int64]int64{1500: 0, 1501: 4} {
		if start, _ := retain(&config, &status, meta.RemoteLog{End: 4}, segments, now); start != want {
			t.Errorf("at %d the log starts at %d, want %d", now, start, want)
		}
	}
}
