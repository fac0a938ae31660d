package engine

import (
	"testing"
	"time"
)

func TestRelaxedLogGoesDirectOnlyWhenItStaysBusy(t *testing.T) {
	for _, c := range []struct {
		name           string
		batchKiB       int
		bursts         []int
		staged, direct bool
	}{
		{"separate bursts", 16, []int{4, 1, 4}, false, false},
		{"consecutive bursts", 16, []int{4, 4}, false, true},
		{"staged bursts", 16, []int{4, 4}, true, false},
		{"a staged piece", 16, []int{16}, true, true},
		{"a large batch", 64, []int{1}, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, _ := crashRig(t, LogConfig{FlushMessages: 1000}, func(o *Options) { o.JournalBytes = 8 << 20 })
			if c.staged {
				r.step.EnableStaging()
			}
			r.produce(batchOf(1, 1, 32<<10, 1)) // reserves space
			r.produce(batchOf(1, 1, 100, 1))    // maps the staging file
			r.pass(200 * time.Millisecond)
			for _, batches := range c.bursts {
				for range batches {
					r.submit(batchOf(1, 1, c.batchKiB<<10, 1))
				}
				r.settle()
				r.pass(200 * time.Millisecond)
			}
			if got := r.log.way == direct; got != c.direct {
				t.Errorf("direct is %t", got)
			}
		})
	}
}
