package admission

import (
	"runtime"

	"ringlog/internal/base/limits"
	"ringlog/record"
)

// decompressors has a semaphore for each cost. Like the pools of package record, they belong to the process.
var decompressors = [...]chan struct{}{
	record.CostDecompressor: make(chan struct{}, min(max(runtime.GOMAXPROCS(0), 4), 16)),
	record.CostBlock:        make(chan struct{}, 1),
}

// Decompressor is the permission to decode one stored batch.
type Decompressor struct{ slots chan struct{} }

// AwaitDecompressor bounds the batches that requests decode at a time, since a decompressor takes megabytes whatever
// its input. The caller must not wait for anything until Release.
func AwaitDecompressor(batch record.Batch) Decompressor {
	slots := decompressors[record.CostOf(batch)]
	if slots != nil {
		limits.Decompressors.Acquire(slots)
	}
	return Decompressor{slots}
}

// Release is called once, after the reader is closed.
func (d Decompressor) Release() {
	if d.slots != nil {
		<-d.slots
	}
}
