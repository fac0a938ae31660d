package perf

import (
	"testing"
	"time"

	"ringlog/client"
)

func TestNativeConsumeTimesOutOnlyWithABacklog(t *testing.T) {
	r := nativeConsumer{consumer: consumer{options: &ConsumeOptions{Timeout: 10 * time.Second}}, initialEnds: []int64{100}}
	for _, poll := range []struct {
		second, offset int64
		fails          bool
	}{{0, 0, false}, {9, 0, false}, {15, 50, false}, {26, 50, true}, {27, 100, false}, {99, 100, false}} {
		err := r.checkProgress(time.Unix(poll.second, 0), map[client.TopicPartition]int64{{}: poll.offset}, 0)
		if (err != nil) != poll.fails {
			t.Errorf("%+v: %v", poll, err)
		}
	}
}
