package tier

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestOnlyATimeoutOfTheStoreIsAnError(t *testing.T) {
	var log strings.Builder
	options := newRig(t).options
	options.Logger = slog.New(slog.NewTextHandler(&log, nil))
	options.CommitStore = func(context.Context, meta.ChangeRemoteStore) error { return context.DeadlineExceeded }
	o := owner{Tier: New(t.Context(), options)}
	err := o.options.CommitStore(t.Context(), meta.ChangeRemoteStore{})
	o.report(err)
	o.noteFailedRenewal(t.Context(), err)
	if !strings.Contains(log.String(), "waits for the metadata quorum") || strings.Contains(log.String(), "level=ERROR") {
		t.Errorf("without a quorum: %s", &log)
	}
	o.report(context.DeadlineExceeded)
	if !strings.Contains(log.String(), "level=ERROR") {
		t.Errorf("without a store: %s", &log)
	}
}
