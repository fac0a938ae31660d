package broker_test

import (
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/record"
)

func TestProduceAcceptsLargeBatches(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	large := compressed(t, record.CodecLZ4, record.DecompressedBytesMax+16)
	p := startProduce(b, large)
	<-p.done
	if err := p.Parts[0].Err; err != nil {
		t.Fatal(err)
	}
}

// The goroutine of Start may be an event loop on a shard's thread.
func TestLongChecksLeaveTheGoroutineOfStart(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	plain := func(records, valueBytes int) record.Batch {
		var builder record.Builder
		builder.Reset(record.BuilderOptions{})
		for range records {
			builder.Append(time.Now().UnixMilli(), nil, make([]byte, valueBytes))
		}
		batch, _ := builder.Build() // only compression can fail
		return batch
	}
	for name, c := range map[string]struct {
		batch   record.Batch
		parts   int
		inPlace bool
	}{
		"a megabyte of ordinary records": {plain(1000, 100), 10, true},
		"some partitions":                {plain(1, 1), 1000, true},
		"some compressed bytes":          {compressed(t, record.CodecGzip, 16), 10, true},
		"many partitions":                {plain(1, 1), 1001, false},
		"many malformed partitions":      {make([]byte, 28), 1001, false},
		"many records":                   {plain(10_000, 0), 2, false},
		"many compressed bytes":          {compressed(t, record.CodecGzip, 16), 900, false},
	} {
		var inPlace bool
		p := startProduce(b, slices.Clone(c.batch), func(p *broker.Produce) {
			for range c.parts - 1 {
				part := p.Add()
				part.Topic, part.Records = p.Parts[0].Topic, slices.Clone(c.batch)
			}
			p.Sequence = new(broker.Sequence)
			p.Consumed = func() { inPlace = strings.Contains(string(debug.Stack()), ".StartAt(") }
		})
		<-p.done
		if err := p.Parts[c.parts-1].Err; inPlace != c.inPlace || (err != nil) != strings.Contains(name, "malformed") {
			t.Errorf("%s: in place is %v, and the error is %v", name, inPlace, err)
		}
	}
}
