package node

import (
	"fmt"
	"testing"

	"ringlog/engine/plan"
	"ringlog/meta"
)

// What meta.TopicConfig.RecordAge promises is what the storage engine's own decisions come to, however seldom somebody
// produces: the clock of its retention drives them here.
func TestNoRecordExceedsTheAgeThatIsPromised(t *testing.T) {
	const lookMillis, stepMillis = 7000, 1000
	defaults, err := meta.NewDefaults(map[string]string{"log.retention.check.interval.ms": fmt.Sprint(lookMillis)})
	if err != nil {
		t.Fatal(err)
	}
	for _, strict := range []string{"false", "true"} {
		topic := defaults.Topic(&meta.Topic{Configs: map[string]string{"retention.ms": "600000", "ringlog.retention.strict": strict}})
		config := LogConfig(&topic)
		promised, _ := topic.RecordAge()
		oldest := int64(0)
		for every := int64(stepMillis); every < 700_000; every += 13 * stepMillis { // how often somebody produces
			retain := plan.Retain{RetentionMillis: config.RetentionMillis, RetentionBytes: -1, Delete: true}
			var sealed []plan.Retained
			var firsts []int64 // when each of them had its first record
			first, last := int64(-1), int64(0)
			for at := int64(0); at < 5_000_000; at += stepMillis {
				if at%every == 0 {
					if first < 0 {
						first = at
					}
					last = at
					retain.HighWatermark++
				}
				retain.NowMillis = at
				if at%lookMillis != 0 {
					continue
				}
				if first >= 0 && retain.RollByTime(1, first, config.SegmentMillis) {
					sealed, firsts = append(sealed, plan.Retained{NextOffset: retain.HighWatermark, AppendedMillis: last}), append(firsts, first)
					first = -1
				}
				for n := retain.Count(sealed); n > 0; n-- {
					oldest = max(oldest, at-firsts[0])
					if youngest := at - sealed[0].AppendedMillis; at-firsts[0] > promised.MaxMillis || youngest < promised.MinMillis {
						t.Fatalf("strict=%s, a record every %d ms: ages %d to %d, promised are %+v", strict, every, youngest, at-firsts[0], promised)
					}
					retain.Start, sealed, firsts = sealed[0].NextOffset, sealed[1:], firsts[1:]
				}
			}
		}
		if oldest < promised.MaxMillis-2*lookMillis {
			t.Errorf("strict=%s: %d ms were promised, and no record became older than %d", strict, promised.MaxMillis, oldest)
		}
	}
}
