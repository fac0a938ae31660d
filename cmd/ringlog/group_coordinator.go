package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/internal/base/bulk"
	"ringlog/internal/base/pacing"
)

const coordinatorRetryPause = 100 * time.Millisecond

// awaitCoordinators waits up to --timeout for the groups to have coordinators, and leaves any
// error to the caller's next request. A new Kafka cluster has none until the first lookup creates
// __consumer_offsets, and franz-go does not retry that lookup for OffsetFetch or DeleteGroups.
func (app *application) awaitCoordinators(ctx context.Context, admin *kadm.Client, groups ...string) {
	ctx, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	for part := range slices.Chunk(groups, bulk.NamesMax) {
		for ctx.Err() == nil && errors.Is(admin.FindGroupCoordinators(ctx, part...).Error(), kerr.CoordinatorNotAvailable) {
			pacing.Sleep(ctx, coordinatorRetryPause)
		}
	}
}
