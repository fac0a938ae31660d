package tier

// A change of the metadata times out while the quorum elects a leader, which every rolling restart brings. The work is
// repeated later, so that is no error of the store. These functions tell such a timeout from one of the store.

import (
	"context"
	"errors"

	"ringlog/meta"
)

// uncommittedError is the timeout of a change of the metadata.
type uncommittedError struct{ error }

func (e uncommittedError) Unwrap() error { return e.error }

// markingTimeouts returns a commit function whose timeouts are an uncommittedError.
func markingTimeouts[Change meta.ChangeRemoteLog | meta.ChangeRemoteStore](commit func(context.Context, Change) error) func(context.Context, Change) error {
	return func(ctx context.Context, change Change) error {
		err := commit(ctx, change)
		if errors.Is(err, context.DeadlineExceeded) {
			return uncommittedError{err}
		}
		return err
	}
}

// warnIfUncommitted reports whether err is an uncommittedError, which it logs.
func (t *Tier) warnIfUncommitted(err error) bool {
	_, uncommitted := errors.AsType[uncommittedError](err)
	if uncommitted {
		t.log.Warn("tiered storage waits for the metadata quorum", "error", err)
	}
	return uncommitted
}
