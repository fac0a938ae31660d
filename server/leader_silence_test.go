package server

import (
	"testing"
	"time"
)

func TestLeaderSilenceYieldsToExplicitTimeouts(t *testing.T) {
	const silence, session, rejected = "ringlog.leader.silence.ms", "broker.session.timeout.ms", -1
	for _, c := range []struct {
		settings map[string]string
		want     time.Duration
	}{
		{nil, 2 * time.Second},
		{map[string]string{session: "9000"}, 0},
		{map[string]string{"broker.heartbeat.interval.ms": "2000"}, 0},
		{map[string]string{session: "9000", silence: "3000"}, 3 * time.Second},
		{map[string]string{silence: "0"}, 0},
		{map[string]string{silence: "1499"}, rejected},
	} {
		config := Config{DataDir: t.TempDir(), Broker: c.settings}
		config.EnsureDefaults()
		r, err := config.resolve()
		if (err != nil) != (c.want == rejected) || err == nil && r.leaderSilence() != c.want {
			t.Errorf("%v: want %v; error %v", c.settings, c.want, err)
		}
	}
}
