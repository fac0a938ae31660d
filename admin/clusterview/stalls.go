package clusterview

import (
	"context"
	"maps"
	"slices"

	"ringlog/internal/base/stalls"
)

// Stalls describes the slow produce requests of all brokers.
func (v *View) Stalls(ctx context.Context, q stalls.Query) (stalls.Report, []Missing) {
	return merged(ctx, v.stalls, q, func(reports map[int32]stalls.Report) stalls.Report {
		return stalls.Merge(q.Limit, slices.Collect(maps.Values(reports))...)
	})
}

func (v *View) serveStalls(_ context.Context, q stalls.Query) (stalls.Report, error) {
	return v.broker().Stalls().Report(q), nil
}
