package tracked

import (
	"errors"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/history"
)

func TestChangedRecordsAreReported(t *testing.T) {
	type counts = map[history.Anomaly]int
	replaced := counts{history.Corrupt: 1, history.Lost: 1}
	for name, c := range map[string]struct {
		change func(*kgo.Record)
		want   counts
	}{
		"unchanged": {func(*kgo.Record) {}, nil},
		"value":     {func(r *kgo.Record) { r.Value = []byte("other") }, replaced},
		"key":       {func(r *kgo.Record) { r.Key = []byte("0") }, replaced},
		"topic":     {func(r *kgo.Record) { *r = *NewTopic("other").NewRecord("a", 1, r.Value); r.Topic = "orders" }, replaced},
		"partition": {func(r *kgo.Record) { r.Partition = 2 }, replaced},
	} {
		topic := NewTopic("orders")
		record := topic.NewRecord("a", 1, []byte("value"))
		topic.Settle(record, nil)
		topic.Settle(topic.NewRecord("a", 1, nil), errors.New("timed out"))
		topic.Settle(&kgo.Record{Key: []byte("untracked")}, nil)
		c.change(record)
		if got := topic.Check([]history.Record{Identify(record)}); !maps.Equal(got.Anomalies, c.want) || got.Acknowledged != 1 {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}

func TestVerifyFailsWithoutAcknowledgements(t *testing.T) {
	topic := NewTopic("orders")
	topic.Settle(topic.NewRecord("a", 0, nil), errors.New("timed out"))
	if err := topic.Verify(t.Context(), nil); err == nil {
		t.Error("a workload that stored nothing has passed")
	}
}
