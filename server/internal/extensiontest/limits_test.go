package extensiontest

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
)

func TestCompressedRecordsAreBoundedByRequestMemory(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{Partitions: 1}))
	client := f.kafka(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(16<<20))
	check(client.ProduceSync(f.ctx, kgo.StringRecord("a"), kgo.SliceRecord(make([]byte, 2<<20)), kgo.SliceRecord(make([]byte, 5<<20)), kgo.StringRecord("z")).FirstErr())
	f.expect(`200 {"records":[{"offset":0,`, consume, "")
	response := f.open(consume+"/1", nil)
	defer response.Body.Close()
	if n := must(io.Copy(io.Discard, response.Body)); n != 2<<20 {
		t.Errorf("read %d bytes of a record of 2 MiB", n)
	}
	f.expect(failure(413, "too_large")+`,"message":"the record at offset 2 `, consume+"?offset=2&encoding=base64", "")
	f.expect(`200 {"records":[{"offset":3,"key":null,"value":"z"`, consume+"?offset=3", "")
	if stored := readAll(f.ctx, f.log, extension.ReadRequest{Topic: "t"}); len(stored) != 4 {
		t.Errorf("read %d records in process, want 4", len(stored))
	}
}

func TestRecordsMaxBoundsThePage(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}, extension.Record{}, extension.Record{}))
	check(f.log.Read(f.ctx, extension.ReadRequest{Topic: "t", RecordsMax: 2}, func(page extension.Page) error {
		if len(page.Records) != 2 || page.Next != 2 {
			t.Errorf("got %d records and next offset %d", len(page.Records), page.Next)
		}
		return nil
	}))
}

func TestCompressedBodyDoesNotReserveTheLimit(t *testing.T) {
	t.Parallel()
	held, release := make(chan error), make(chan struct{})
	defer close(release)
	f := start(t, "", extension.Frontend{Name: "HOLD", Addr: "127.0.0.1:0", HTTP: func(_ http.ResponseWriter, r *http.Request, s extension.Session) {
		give, err := s.Reserve(r.Context(), 1<<20)
		defer give()
		held <- err
		<-release
	}})
	must(io.WriteString(f.dial("HOLD"), "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"))
	check(<-held)
	f.expect("200", produce, gzipped(strings.Repeat("x", 300<<10)), raw, "Content-Encoding: gzip")
}

func TestStalledUploadMayBeRepeated(t *testing.T) {
	t.Parallel()
	f := start(t, "ringlog.connections.stall.timeout.ms=2000")
	conn := f.dial("HTTP")
	must(fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n[", produce))
	response := must(http.ReadResponse(bufio.NewReader(conn), nil))
	defer response.Body.Close()
	if response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("got %s", response.Status)
	}
}

func TestFullHTTPListenerEvictsASilentConnection(t *testing.T) {
	t.Parallel()
	f := start(t, "listener.name.http.max.connections=1|ringlog.connections.stall.timeout.ms=600000")
	silent := f.dial("HTTP")
	await(f.ctx, func() bool {
		response, err := f.http.Get(f.url + "/v1/topics")
		return err == nil && response.Body.Close() == nil
	})
	if _, err := silent.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the silent connection read %v", err)
	}
}
