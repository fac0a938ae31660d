package perf

import (
	"encoding/binary"
	"math"
	"testing"
	"time"

	"ringlog/client"
)

func TestConsumePeriodEndsWithTheLastRecord(t *testing.T) {
	for _, c := range []struct {
		options ConsumeOptions
		rate    float64
		notes   int
	}{
		{ConsumeOptions{}, 100, 0},
		{ConsumeOptions{Count: 100, Duration: time.Hour}, 100, 0},
		{ConsumeOptions{Count: 101, Duration: 2 * time.Second}, 50, 1},
	} {
		r := Report{Records: 100}
		if r.finishConsuming(&c.options, time.Second, 2*time.Second); r.RecordsPerSecond != c.rate || len(r.Notes) != c.notes {
			t.Errorf("%+v: %v records/s, notes %q", c.options, r.RecordsPerSecond, r.Notes)
		}
	}
}

func TestConsumeSkipsTransactionMarkers(t *testing.T) {
	batch, _, err := buildBatch(&Load{RecordBytes: 6, Codec: "none"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	const attributesLowByte, transactionalControl = 22, 0x30
	batch[attributesLowByte] |= transactionalControl
	c, at := consumer{options: &ConsumeOptions{}}, cursor{}
	if records, err := c.walk(&at, batch); err != nil || records != 0 || at.offset != 1 {
		t.Errorf("%d records up to offset %d, %v", records, at.offset, err)
	}
}

func TestNativeConsumerAppliesAStampToItsBatch(t *testing.T) {
	r := nativeConsumer{consumer: consumer{options: &ConsumeOptions{EndToEnd: true}, latency: NewHistogram()}, stamps: map[int32]batchStamp{}}
	stamp, started := binary.BigEndian.AppendUint64([]byte(stampMark), uint64(time.Now().Add(time.Hour).UnixMicro())), time.Unix(1, 0)
	r.measure([]client.Record{{Value: stamp, Timestamp: started}, {Timestamp: started}})
	if r.latency.Max() != 0 || r.unstamped {
		t.Errorf("the longest latency is %d us", r.latency.Max())
	}
}

func TestCPUOfAMissingServerIsUnknown(t *testing.T) {
	if server := StartCPUMeter(math.MaxInt32).Stop().Server; server != nil {
		t.Errorf("got %+v", server)
	}
}
