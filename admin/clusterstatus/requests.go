package clusterstatus

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// timedBroker gives each request to a broker its own timeout, so that a slow link does not use up the time of later
// requests. Once a request has timed out it sends no more, so a broker that hangs costs one timeout.
type timedBroker struct {
	broker   kmsg.Requestor
	timeout  time.Duration
	timedOut bool
}

// Request implements kmsg.Requestor.
func (b *timedBroker) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	if b.timedOut {
		return nil, context.DeadlineExceeded
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	response, err := b.broker.Request(ctx, request)
	b.timedOut = errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
	return response, err
}
