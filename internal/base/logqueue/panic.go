package logqueue

import (
	"io"
	"os"
	"sync"
)

// open has the queues that are not closed as its keys.
var open sync.Map

// FlushOnPanic is deferred by long-lived goroutines. If the goroutine panics, it waits up to ExitWait for each open
// queue and lets the panic continue. Go has no such hook for the whole process.
func FlushOnPanic() {
	cause := recover()
	if cause == nil {
		return
	}
	for key := range open.Range {
		if q := key.(*Queue); !q.Flush(ExitWait) && q.output == io.Writer(os.Stderr) {
			discardStandardError() // otherwise the runtime blocks on the traceback, and the process never ends
		}
	}
	panic(cause)
}
