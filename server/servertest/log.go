package servertest

import (
	"io"
	"log/slog"
	"sync"
	"testing"
)

// testLogger drops what a node logs after the test has ended, because writing that to the test's output would panic.
func testLogger(t testing.TB) *slog.Logger {
	output := &testOutput{to: t.Output()}
	t.Cleanup(func() {
		output.mutex.Lock()
		defer output.mutex.Unlock()
		output.to = io.Discard
	})
	return slog.New(slog.NewTextHandler(output, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

type testOutput struct {
	mutex sync.Mutex
	to    io.Writer
}

// Write implements io.Writer.
func (o *testOutput) Write(line []byte) (int, error) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	return o.to.Write(line)
}
