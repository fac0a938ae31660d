package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// progressUntilBrokenPipe returns a printer of status lines, and a context that ends once nobody reads them.
// SIGPIPE would end the process before its cleanup. Sockets raise it too, so the failed write cancels, not the signal.
func (app *application) progressUntilBrokenPipe(ctx context.Context) (_ context.Context, progress func(string), stop func()) {
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	ctx, cancel := context.WithCancelCause(ctx)
	progress = func(status string) {
		if _, err := fmt.Fprintln(app.errorOutput, status); errors.Is(err, syscall.EPIPE) {
			cancel(err)
		}
	}
	return ctx, progress, func() {
		cancel(nil)
		signal.Stop(brokenPipe)
	}
}
