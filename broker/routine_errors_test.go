package broker

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group/coord"
	"ringlog/meta"
)

func TestRestartsAreRoutineForACoordinator(t *testing.T) {
	for cause, want := range map[error]bool{
		replica.ErrNotLeader: true, replica.ErrNotEnoughReplicas: true, replica.ErrNotEnoughReplicasAfterAppend: true, replica.ErrTimedOut: true,
		replica.ErrTruncated: true, engine.ErrClosed: true, engine.ErrCorrupt: false, ErrLogOffline: false,
	} {
		err := coordinatorError(cause)
		if routine := errors.Is(err, coord.ErrNotCoordinator) || errors.Is(err, coord.ErrUnavailable); routine != want {
			t.Errorf("%v: routine: %t", cause, routine)
		}
	}
}

// failingController fails every proposal.
type failingController struct {
	Controller
	err error
}

func (c failingController) Propose(context.Context, meta.Command) (meta.Result, error) {
	return nil, c.err
}

func TestInternalTopicThatMustWaitIsNoError(t *testing.T) {
	for _, c := range []struct {
		brokers int32
		err     error
		level   string
	}{
		{1, nil, "level=WARN"},
		{3, context.DeadlineExceeded, "level=WARN"},
		{3, errors.New("the store has failed"), "level=ERROR"},
	} {
		defaults, err := meta.NewDefaults(nil)
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		b, _ := NewMetadataOnly(Options{Defaults: defaults, Controller: failingController{err: c.err}, ReplicationFactorDerived: true, Logger: logger})
		b.began, b.groups.creating = time.Now(), make(chan struct{}, 1)
		b.reconciler.topics.Publish(separateRoles(t, 3, c.brokers), defaults)
		if _, err := b.ensureInternalTopic(t.Context(), meta.OffsetsTopic); !errors.Is(err, ErrCoordinatorUnavailable) || !strings.Contains(log.String(), c.level) {
			t.Errorf("%+v: got %v and the log %q", c, err, &log)
		}
	}
}
