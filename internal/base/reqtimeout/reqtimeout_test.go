package reqtimeout

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRequestsFollowTheClient(t *testing.T) {
	for timeout, want := range map[time.Duration]int32{time.Millisecond: AdminMillis, 2 * time.Minute: 120_000, 1000 * time.Hour: math.MaxInt32} {
		client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:0"), kgo.DisableClientMetrics(), kgo.RetryTimeout(timeout), kgo.RequestTimeoutOverhead(Attempt(timeout)))
		if err != nil {
			t.Fatal(err)
		}
		if got := Extend(client, AdminMillis); got != want {
			t.Errorf("%v: %d ms, want %d", timeout, got, want)
		}
		client.Close()
	}
}
