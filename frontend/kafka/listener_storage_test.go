package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStorageRequestsCountsProducersAndConsumers(t *testing.T) {
	p := listenerProtocol{Protocol: new(Protocol)}
	p.metrics.Stripe()
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.Metadata, kmsg.PushTelemetry} {
		p.metrics.countRequest(key.Int16())
	}
	if got := p.StorageRequests(); got != 3 {
		t.Errorf("counted %d requests, want 3", got)
	}
}
