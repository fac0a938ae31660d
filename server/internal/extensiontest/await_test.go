package extensiontest

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"ringlog/extension"
)

// It counts the goroutines of the process, so it is not parallel.
func TestWideWaitsShareTheirReads(t *testing.T) {
	const waits, width = 30, 1000
	f := start(t, "num.partitions=2")
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{}))
	cursors := slices.Repeat([]extension.Cursor{{Topic: "t"}}, width)
	cursors[width-1].Partition = 1
	ready := make(chan int, waits)
	before := runtime.NumGoroutine()
	for range waits {
		go func() { ready <- must(f.log.Await(f.ctx, time.Hour, cursors...)) }()
	}
	if got := must(f.log.Await(f.ctx, time.Second, cursors...)); got != -1 {
		t.Errorf("cursor %d is ready without a record", got)
	}
	if count := runtime.NumGoroutine() - before; count > width/2 {
		t.Errorf("%d waits have %d goroutines", waits, count)
	}
	must(f.log.Append(f.ctx, "t", 1, extension.Record{}))
	for range waits {
		if got := <-ready; got != width-1 {
			t.Errorf("cursor %d is ready, want the last", got)
		}
	}
}
