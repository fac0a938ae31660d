package client

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestInterruptedRetryNamesTheEarlierFailure(t *testing.T) {
	c := &Client{config: Config{RetryTimeout: time.Hour}}
	c.metadata.init(nil, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	attempts := 0
	err := c.retry(ctx, func(ctx context.Context) error {
		attempts++
		if attempts == 1 {
			return ErrStorage
		}
		cancel()
		return context.Cause(ctx)
	})
	if !errors.Is(err, context.Canceled) || !errors.Is(err, ErrStorage) {
		t.Fatalf("got error %v", err)
	}
}
