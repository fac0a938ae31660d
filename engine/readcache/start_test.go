package readcache

import "testing"

func TestStartStopsAtAGap(t *testing.T) {
	var c Cache
	f := File{spans: []span{{from: 0, to: 10}, {from: 20, to: 30}, {from: 30, to: 40}, {from: 50, to: 60}}}
	for end, want := range map[int64]int64{0: 0, 5: 0, 10: 0, 15: 15, 20: 20, 35: 20, 40: 20, 45: 45, 60: 50, 70: 70} {
		if got := c.Start(&f, end); got != want {
			t.Errorf("up to %d: got %d, want %d", end, got, want)
		}
	}
	if got := c.Start(new(File), 7); got != 7 {
		t.Errorf("an empty file starts at %d", got)
	}
}
