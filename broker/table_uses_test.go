package broker

import "testing"

func TestTakeoverCountsOneStoppedBroker(t *testing.T) {
	for _, c := range []struct{ led, brokers, want int64 }{
		{48, 1, 0},
		{24, 2, 100},
		{16, 3, 50},
		{24, 3, 0}, // one has stopped already
		{1, 3, 0},
		{0, 3, 0},
	} {
		if got := takeover(100, c.led, 48, c.brokers); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
