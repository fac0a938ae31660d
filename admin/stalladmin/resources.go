package stalladmin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/fanout"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/resources"
)

// Resources reads the resource counters of all brokers at once. It fails only if all are missing.
func Resources(ctx context.Context, client *kgo.Client, timeout time.Duration) (map[int32]resources.Reading, []Missing, error) {
	return fanout.Ask(ctx, client, timeout, func(ctx context.Context, broker *kgo.Broker) (resources.Reading, error) {
		return ask[resources.Reading](ctx, broker, adminwire.ResourcesTag, nil, "resource use")
	})
}
