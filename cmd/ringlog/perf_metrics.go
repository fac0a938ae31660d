package main

import (
	"context"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// metricsSender returns how perf requests the broker's metrics. The login goes only to an admin port of the cluster at
// --brokers, so a native run without that flag sends none.
func (app *application) metricsSender(ctx context.Context, brokersApply bool) func(*http.Request) (*http.Response, error) {
	var clusterID string
	if brokersApply && app.auth.SASL != nil {
		_ = app.withAdmin(ctx, func(admin *kadm.Client) error { // after a failure, the metrics are requested without a login
			metadata, err := admin.BrokerMetadata(ctx)
			clusterID = metadata.Cluster
			return err
		})
	}
	return func(request *http.Request) (*http.Response, error) {
		base := strings.TrimSuffix(request.URL.String(), "/metrics")
		return app.auth.ForAdmin(request.Context(), base, clusterID).Do(request)
	}
}
