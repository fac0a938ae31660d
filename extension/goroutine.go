package extension

import (
	"bytes"
	"runtime"
	"strconv"
)

// goroutineID returns the runtime's number of the calling goroutine, which is never 0. It takes some microseconds.
//
// A handler and the goroutines that it starts share one Client, and often one context, so nothing else tells whether a
// call is the handler's. Only such a call has a place in the response.
func goroutineID() uint64 {
	var trace [64]byte
	words := bytes.Fields(trace[:runtime.Stack(trace[:], false)]) // "goroutine 7 [running]:"
	id, err := strconv.ParseUint(string(words[1]), 10, 64)
	if err != nil {
		panic("extension: a stack trace does not begin with the number of its goroutine")
	}
	return id
}
