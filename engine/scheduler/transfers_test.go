package scheduler

import (
	"testing"
	"time"
)

func TestOnlyASlowDeviceGetsDeepTransfers(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		transfers, writes window
		slow              bool
	}{
		"ordinary volume":                {window{idle: 3 * ms, latency: 4 * ms}, window{idle: 3 * ms}, false},
		"the same with a queue or pause": {window{idle: 3 * ms, latency: 100 * ms}, window{idle: 3 * ms}, false},
		"slow fsyncs only":               {window{idle: ms, latency: ms}, window{idle: 20 * ms}, false},
		"slow volume":                    {window{idle: 200 * ms, latency: 200 * ms}, window{}, true},
		"slowed while writes queue":      {window{idle: 3 * ms, latency: 200 * ms}, window{idle: 200 * ms}, true},
	} {
		s := Shard{transfers: c.transfers, writes: c.writes}
		if depth := s.TransferDepth(Foreground); depth > 0 != c.slow {
			t.Errorf("%s: a depth of %d", name, depth)
		}
	}
}
