package broker

import (
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/record"
)

// A client discards a producer's records from an aborted transaction's first offset until it sees the marker.
func TestAbortedTransactionsWithoutBatchesAreNotListed(t *testing.T) {
	var batches [][]byte
	for _, options := range []record.BuilderOptions{
		{BaseOffset: 10, Idempotent: true, ProducerID: 7, Transactional: true},
		{BaseOffset: 20, Idempotent: true, ProducerID: 7},
		{BaseOffset: 30, Idempotent: true, ProducerID: 7, Transactional: true},
	} {
		var b record.Builder
		b.Reset(options)
		b.Append(1, nil, nil)
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, batch)
	}
	present := engine.AbortedTxn{ProducerID: 7, First: 9, Last: 11}
	got, err := withRecords([]engine.AbortedTxn{
		{ProducerID: 7, First: 1, Last: 8}, present, {ProducerID: 8, First: 5, Last: 12}, {ProducerID: 7, First: 15, Last: 25}, {ProducerID: 7, First: 31, Last: 35},
	}, batches)
	if err != nil || !slices.Equal(got, []engine.AbortedTxn{present}) {
		t.Errorf("listed %v, %v; want %v", got, err, present)
	}
}
