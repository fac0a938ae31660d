package stream

import (
	"testing"

	"ringlog/internal/base/stripe"
)

func TestCollectCountsEachStripeOnce(t *testing.T) {
	var m Metrics
	m.Stripe()
	for part := range m.stripes.All {
		part.Requests.Add(1)
	}
	m.Requests.Add(1) // as the HTTP listener does
	m.countSent(10, 3)
	m.Collect().Collect()
	got := [...]int64{m.Requests.Load(), m.BytesOut.Load(), m.BytesSpliced.Load(), m.BytesCopied.Load()}
	if want := [...]int64{stripe.Count + 1, 10, 3, 7}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
