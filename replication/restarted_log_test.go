package replication

import (
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// The follower's log may have become shorter, and its frames that would say so are delayed.
func TestRestartedLogDoesNotJoinOnEarlierProgress(t *testing.T) {
	for _, delivered := range []bool{true, false} {
		r := newRig(t, engine.LogConfig{FlushMessages: 1000}, nil)
		r.commit(meta.RaiseLevel{Level: meta.LevelMax})
		r.produce(plain("a", "1"))
		r.converge()
		if !delivered {
			r.severed = []route{{2, 1}}
			r.leader().submit(engine.Append{Batch: plain("a", "2")})
			r.pass(100 * time.Millisecond)
		}
		r.hosts[2].isolated = true
		log, _ := r.partition().Log(2)
		r.commit(meta.RestartLogs{Broker: 2, BrokerEpoch: r.epochOf(2), Logs: []meta.LogID{log.ID}, Unsynced: []meta.TopicID{r.topic().ID}})
		r.pass(100 * time.Millisecond)
		r.hosts[2].isolated, r.severed = false, []route{{1, 2}} // its earlier frames arrive
		if r.pass(time.Second); slices.Contains(r.partition().ISR, 2) {
			t.Errorf("progress delivered before the restart: %v; the ISR is %v", delivered, r.partition().ISR)
		}
		r.severed = nil
		if r.pass(200 * time.Millisecond); !slices.Contains(r.partition().ISR, 2) {
			t.Errorf("the follower responds again, and the ISR is %v", r.partition().ISR)
		}
	}
}
