package gateway

import (
	"context"
	"errors"
	"slices"
	"testing"

	"ringlog/extension"
	"ringlog/record"
)

func TestWriteOfOneBatchIsNeverSplit(t *testing.T) {
	withHub(t, func(h *hubTest) {
		mustSucceed(t, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{Partitions: 1, Configs: map[string]string{"max.message.bytes": "4096"}}))
		var sizes []int
		h.g.calls.append.serve = func(ctx context.Context, request message[appendRequest]) (message[[]appendResult], error) {
			sizes = append(sizes, int(record.Batch(request.batches[0]).RecordCount()))
			return h.g.serveAppend(ctx, request)
		}
		records := slices.Repeat([]extension.Record{{Value: make([]byte, 1500)}}, 3)
		writes := []extension.Write{
			{Topic: "t", Records: records[:1]},
			{Topic: "t", Records: records[:2], OneBatch: true},
			{Topic: "t", Records: records, OneBatch: true},
			{Topic: "t", Records: records[:1], OneBatch: true, Partition: extension.AnyPartition},
		}
		_, s := h.connect()
		s.appendAll(h.ctx, writes)
		for i, want := range []error{nil, nil, extension.ErrTooLarge, extension.ErrInvalid} {
			if !errors.Is(writes[i].Err, want) {
				t.Errorf("write %d: got %v, want %v", i, writes[i].Err, want)
			}
		}
		if !slices.Equal(sizes, []int{1, 2}) {
			t.Errorf("the batches have %v records, want 1 and 2", sizes)
		}
	})
}
