package kafka

import "testing"

type cancelCount int

func (c *cancelCount) Cancel() { *c++ }

func TestCancelReachesTheFetchInEveryState(t *testing.T) {
	// b: begin, s: started, a: answered, c: cancel, x: close
	for steps, want := range map[string]cancelCount{"bs": 0, "bc": 0, "bcs": 1, "bsc": 1, "bcas": 0, "bsac": 0, "bcasbs": 0, "xbs": 1, "bxs": 1} {
		var served servedFetch
		var got cancelCount
		var number uint64
		actions := map[rune]func(){
			'b': func() { number = served.begin(&got) }, 's': func() { served.started(number) },
			'a': served.answered, 'c': served.cancel, 'x': served.close,
		}
		for _, step := range steps {
			actions[step]()
		}
		if got != want {
			t.Errorf("%s: cancelled %d times, want %d", steps, got, want)
		}
	}
}
