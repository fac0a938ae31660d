package extensiontest

import (
	"io"
	"net/http"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
	"ringlog/test/kit/ringlogtest"
)

// store creates a topic with one batch for each record.
func (f *fixture) store(topic string, codec kgo.CompressionCodec, records ...*kgo.Record) {
	check(f.log.CreateTopic(f.ctx, topic, extension.TopicConfig{Partitions: 1}))
	client := f.kafka(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(16<<20))
	for _, r := range records {
		check(client.ProduceSync(f.ctx, r).FirstErr())
	}
}

func emptyHeaders(count int) *kgo.Record {
	return &kgo.Record{Headers: make([]kgo.RecordHeader, count)}
}

// download returns the size of a response.
func (f *fixture) download(request string) int64 {
	response := f.open(request, nil)
	defer response.Body.Close()
	return must(io.Copy(io.Discard, response.Body))
}

func TestReadWaitsForMemoryBeforeDecoding(t *testing.T) {
	t.Parallel()
	held := make(chan func())
	f := start(t, "", extension.Frontend{Name: "HOLD", Addr: "127.0.0.1:0", HTTP: func(_ http.ResponseWriter, r *http.Request, s extension.Session) {
		held <- must(s.Reserve(r.Context(), 32<<20-100_000))
	}})
	f.store("headers", kgo.ZstdCompression(), emptyHeaders(100_000))
	f.store("plain-headers", kgo.NoCompression(), emptyHeaders(7000))
	f.store("value", kgo.ZstdCompression(), kgo.SliceRecord(make([]byte, 900_000)))
	f.store("plain-value", kgo.NoCompression(), kgo.SliceRecord(make([]byte, 900_000)))
	for _, topic := range must(f.log.Topics(f.ctx)) {
		must(io.WriteString(f.dial("HOLD"), "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))
		release, size := <-held, make(chan int64, 1)
		waits := f.metric("kafka_request_memory_waits_total")
		go func() { size <- f.download("GET /v1/topics/" + topic + "/partitions/0/records?max_bytes=1") }()
		await(f.ctx, func() bool { return len(size) > 0 || f.metric("kafka_request_memory_waits_total") > waits })
		if len(size) > 0 {
			t.Errorf("%s: the record was decoded without request memory", topic)
		}
		if release(); <-size < 150_000 {
			t.Errorf("%s: the response lacks the record", topic)
		}
	}
	await(f.ctx, func() bool { return f.metric("kafka_request_memory_in_use_bytes") == 0 })
}

// Not parallel, because it counts the allocations of the process.
func TestReadAllocatesAboutWhatItIsCharged(t *testing.T) {
	f := start(t, "")
	f.store("t", kgo.GzipCompression(), emptyHeaders(500_000), kgo.SliceRecord(make([]byte, 3<<20)), emptyHeaders(1_000_000))
	for _, offset := range []string{"0", "1"} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		size := f.download(consume + "?max_records=1&offset=" + offset)
		runtime.ReadMemStats(&after)
		allocated := after.TotalAlloc - before.TotalAlloc
		excessive := allocated > 40<<20 && !ringlogtest.RaceDetector // an instrumented build allocates more
		if size < 10<<20 || excessive {
			t.Errorf("offset %s: a response of %d bytes allocated %d MiB", offset, size, allocated>>20)
		}
	}
	response := f.open(consume+"?offset=2", nil)
	if check(response.Body.Close()); response.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("headers that exceed request memory: %s", response.Status)
	}
}
