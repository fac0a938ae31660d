package extensiontest

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
)

const (
	ndjson  = "Content-Type: application/x-ndjson"
	raw     = "Content-Type: application/octet-stream"
	produce = "POST /v1/topics/t/records"
	consume = "GET /v1/topics/t/partitions/0/records"
)

func gzipped(text string) string {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	must(io.WriteString(w, text))
	check(w.Close())
	return packed.String()
}

func TestHTTPRecordsAndMetadata(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.expect(`200 {"topics":[]}`, "GET /v1/topics", "")
	f.expect("200 openapi: 3", "GET /v1/openapi.yaml", "")
	f.expect(`201 {"name":"t"}`, "POST /v1/topics", `{"name":"t","configs":{"retention.ms":-1,"cleanup.policy":"delete"}}`)
	f.expect(failure(409, "exists"), "POST /v1/topics", `{"name":"t"}`)
	f.expect(`200 {"name":"t","partitions":[{"partition":0,"leader":1,"replicas":[1],"in_sync":[1]}]}`, "GET /v1/topics/t", "")

	stored := func(offset int) string { return fmt.Sprintf(`200 {"offsets":[{"partition":0,"offset":%d}`, offset) }
	f.expect(stored(0), produce, `{"records":[{"key":"k","value":"v","timestamp":1,"headers":{"h":"x"}}]}`)
	f.expect(stored(1), produce, `{"value_base64":"/w==","timestamp":2}`+"\n"+`{"key":"k","value":null,"timestamp":3}`, ndjson)
	f.expect(stored(3), "POST /v1/topics/t/partitions/0/records?key=a%20b", "\x00\xff\n", raw)
	large := strings.Repeat("0123456789", 90_000)
	f.expect(stored(4), produce, gzipped(large), raw, "Content-Encoding: gzip")

	first, second := `{"offset":0,"key":"k","value":"v","timestamp":1,"headers":[{"key":"h","value":"x"}]}`, `{"offset":1,"key":null,"value_base64":"/w==","timestamp":2}`
	f.expect(`200 {"records":[`+first+","+second+`],"next_offset":2,"start_offset":0,"high_watermark":5,"next_cursor":"2:`, consume+"?max_records=2", "")
	f.expect(`200 {"records":[`+second+`],"next_offset":2,`, consume+"?offset=1&max_bytes=1", "")
	f.expect(`200 {"records":[{"offset":2,"key_base64":"aw==","value_base64":null,`, consume+"?offset=2&encoding=base64", "")
	f.expect(`200 {"records":[{"offset":3,"key":"a b","value_base64":"AP8K",`, consume+"?offset=3", "")
	f.expect(`200 {"records":[],"next_offset":5,`, consume+"?offset=latest&max_wait_ms=1", "")
	if header := f.expect("200 "+first+"\n"+second+"\n", consume, "", "Accept: application/x-ndjson"); header.Get("Ringlog-Next-Offset") != "5" {
		t.Errorf("NDJSON headers: %v", header)
	}
	f.expect("200 "+large, consume+"/4", "")
	f.expect("204", consume+"/2", "")
	f.expect(failure(404, "not_found"), consume+"/5", "")
	f.expect(failure(416, "out_of_range"), consume+"?offset=6", "")

	const offsets = " /v1/groups/a%2Fb/topics/t/offsets"
	f.expect(`200 {"offsets":[]}`, "GET"+offsets, "")
	f.expect(stored(5), "POST"+offsets, `{"offsets":[{"partition":0,"offset":5}]}`)
	f.expect(stored(3), "POST"+offsets, `{"offsets":[{"partition":0,"offset":3}]}`)
	f.expect(failure(416, "out_of_range"), "POST"+offsets, `{"offsets":[{"partition":0,"offset":6}]}`)
	f.expect(stored(3), "POST"+offsets, commitOf(f.expect("200", consume+"?max_records=3", "").Get("Ringlog-Next-Cursor")))
	for _, body := range []string{commitOf("4:earlier"), commitOf("latest"), `{"offsets":[{"partition":0,"offset":4,"cursor":"4"}]}`, `{"offsets":[{"partition":0}]}`} {
		f.expect(failure(400, "invalid"), "POST"+offsets, body)
	}
	f.expect(stored(3), "GET"+offsets, "")
	member := f.kafka(kgo.ConsumerGroup("a/b"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	if next := member.PollRecords(f.ctx, 1).Records()[0]; next.Offset != 3 {
		t.Errorf("a Kafka member continued at %d, want 3", next.Offset)
	}
	f.expect(failure(409, "conflict"), "POST"+offsets, `{"offsets":[{"partition":0,"offset":0}]}`)
	f.expect(`200 {"topics":["t"]}`, "GET /v1/topics", "")
}

func TestBadHTTPRequestsStoreNothing(t *testing.T) {
	t.Parallel()
	f := start(t, "ringlog.http.body.max.bytes=100000|auto.create.topics.enable=false")
	f.expect("201", "POST /v1/topics", `{"name":"t","partitions":2,"configs":{"max.message.bytes":1000,"cleanup.policy":"compact","retention.ms":"7d"}}`)
	invalid, tooLarge := failure(400, "invalid"), failure(413, "too_large")
	// The good records go to both partitions and fill several batches.
	good := strings.Repeat(`{"key":"a","value":"`+strings.Repeat("v", 600)+`"}{"key":"d","value":"v"}`, 2)
	for bad, want := range map[string]string{
		`{"key":"k","value":"` + strings.Repeat("v", 1000) + `"}`: tooLarge,
		`{"value":"no key"}`: invalid,
		`{"key":"k","value":"v","timestamp":99999999999999}`: invalid,
		`{"key":"k","value":` + strings.Repeat("[", 50_000):  invalid,
		`{"key":"k","value":"v`:                              invalid,
	} {
		if got, _ := f.call(produce, good+bad, ndjson); !strings.HasPrefix(got, want) || !strings.HasSuffix(got, `"record":4}}`) {
			t.Errorf("%.60s: got %s, want %s for record 4", bad, got, want)
		}
	}
	padded := good + strings.Repeat(" ", 100_000)
	f.expect(tooLarge, produce, padded, ndjson)
	f.expect(tooLarge, produce, gzipped(padded), ndjson, "Content-Encoding: gzip")
	f.expect(invalid, produce, gzipped(good)[:40], ndjson, "Content-Encoding: gzip")
	if chunked := f.open(produce, io.MultiReader(strings.NewReader(padded)), ndjson); chunked.Body.Close() != nil || chunked.StatusCode != 413 {
		t.Errorf("a chunked body above the limit: %s", chunked.Status)
	}
	conn := f.dial("HTTP") // a body that ends early
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\n%s\r\nContent-Length: %d\r\n\r\n%s", produce, ndjson, len(good)+1, good)
	check(conn.(interface{ CloseWrite() error }).CloseWrite())
	if response := must(http.ReadResponse(bufio.NewReader(conn), nil)); response.StatusCode == 200 {
		t.Error("a truncated body was accepted")
	}
	f.expect(failure(415, "unsupported_media_type"), produce, good, "Content-Type: text/plain")
	f.expect(failure(415, "unsupported_media_type"), produce, good, ndjson, "Content-Encoding: br")
	f.expect(failure(405, "method_not_allowed"), "DELETE /v1/topics/t", "")
	for _, request := range []string{"POST /v1/topics/other/records", "POST /v1/topics/t/partitions/2/records"} {
		f.expect(failure(404, "not_found"), request, good, ndjson)
	}
	for _, request := range []string{"GET /v1/topics/t/partitions/2/tail", "GET /v2"} {
		f.expect(failure(404, "not_found"), request, "")
	}
	for _, request := range []string{
		produce + "?key=k", produce + "?partition=1", "POST /v1/topics/a%20b/records", "POST /v1/topics/t/partitions/-1/records",
		consume + "?offset=-1", consume + "?offset=", consume + "?offset=0&offset=1", consume + "?max_wait_ms=1s", consume + "?isolation=none",
	} {
		f.expect(invalid, request, good, ndjson)
	}
	for _, body := range []string{``, `{"name":"u","partition":3}`, `{"name":"u","partitions":"3"}`, `{"name":"u","partitions":-1}`, `{"name":"u","replication_factor":3}`,
		`{"name":"u","configs":{"retention.ms":"soon"}}`, `{"name":"u","configs":{"retention.ms":7}}`, `{"name":"u"} {}`, `{"name":"__consumer_offsets"}`} {
		f.expect(invalid, "POST /v1/topics", body)
	}
	for _, body := range []string{`{}`, `{"offsets":[{"offset":1}]}`, `{"offsets":[{"partition":0}]}`, `{"offsets":[{"partition":0,"offset":-1}]}`} {
		f.expect(invalid, "POST /v1/groups/g/topics/t/offsets", body)
	}
	f.expect(`200 {"topics":["t"]}`, "GET /v1/topics", "")
	f.expect(`200 {"offsets":[{"partition":0,"offset":0},{"partition":1,"offset":0},{"partition":0,"offset":1},{"partition":1,"offset":1}]}`, produce, good, ndjson)
	await(f.ctx, func() bool { return f.metric("kafka_request_memory_in_use_bytes") == 0 })
}

func TestTailResumesAndEndsAtShutdown(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	add := func(value string) {
		must(f.log.Append(f.ctx, "t", 0, extension.Record{Value: []byte(value), Timestamp: time.UnixMilli(1)}))
	}
	tail := func(query string, headers ...string) func(want string) {
		response := f.open("GET /v1/topics/t/partitions/0/tail"+query, nil, headers...)
		t.Cleanup(func() { _ = response.Body.Close() })
		check(conforms(response, nil))
		events := bufio.NewReader(response.Body)
		return func(want string) {
			t.Helper()
			for event := ""; ; {
				if event += must(events.ReadString('\n')); strings.HasPrefix(event, want) {
					for !strings.HasSuffix(event, "\n\n") {
						event += must(events.ReadString('\n'))
					}
					return
				}
				if strings.HasSuffix(event, "\n\n") && strings.Contains(event, "data:") {
					t.Fatalf("got %q, want %q", event, want)
				} else if strings.HasSuffix(event, "\n\n") {
					event = "" // a keep-alive
				}
			}
		}
	}
	event := func(offset int, value string) string {
		return fmt.Sprintf("id: %d\ndata: {\"offset\":%[1]d,\"key\":null,\"value\":%q,\"timestamp\":1}\n\n", offset, value)
	}
	add("old")
	live := tail("")
	live("id: 0\n\n")
	add("two\nlines")
	live(event(1, "two\nlines"))
	tail("?offset=earliest", "Last-Event-ID: 0")(event(1, "two\nlines"))
	tail("", "Last-Event-ID: -1")(event(0, "old"))
	f.expect(failure(400, "invalid"), "GET /v1/topics/t/partitions/0/tail", "", "Last-Event-ID: x")

	deleted := tail("?offset=2")
	check(must(kadm.NewClient(f.kafka()).DeleteTopic(f.ctx, "t")).Err)
	deleted("event: failure\n" + `data: {"error":{"code":"not_found"`)
	add("again")
	stopped := tail("")
	check(f.server.Shutdown(f.ctx))
	stopped("event: failure\n" + `data: {"error":{"code":"unavailable"`)
}

func TestBrowsersAreKeptOut(t *testing.T) {
	t.Parallel()
	f := start(t, "http-allowed-hosts=log.example,*.lb.example|http-allowed-origins=https://app.example")
	const body = `[{"value":1}]`
	f.expect(failure(421, "unknown_host"), produce, body, "Host: rebound.example:80", "Origin: http://rebound.example:80")
	f.expect(failure(403, "denied"), produce, body, "Origin: https://other.example")
	f.expect(failure(403, "denied"), produce, body, "Origin: null")
	f.expect(failure(403, "denied"), "OPTIONS /v1/topics/t/records", "", "Origin: http://app.example")
	f.expect(`200 {"topics":[]}`, "GET /v1/topics", "", "Host: LOG.example:8080", "Origin: http://log.example:8080")
	f.expect("200", "GET /v1/topics", "", "Host: [::1]:1")
	f.expect("200", "GET /v1/topics", "", "Host: a.lb.example")
	for request, want := range map[string]string{"OPTIONS /v1/topics/t/records": "204", produce: "200"} {
		if header := f.expect(want, request, body, "Origin: https://app.example"); header.Get("Access-Control-Allow-Origin") != "https://app.example" {
			t.Errorf("%s: headers %v", request, header)
		}
	}
	if header := start(t, "http-allowed-origins=*").expect("200", produce, body, "Origin: https://any.example"); header.Get("Access-Control-Allow-Credentials") != "" {
		t.Errorf("every origin may send the browser's credentials: %v", header)
	}
}

func TestHTTPConnectionLimit(t *testing.T) {
	t.Parallel()
	f := start(t, "listener.name.http.max.connections=1")
	f.expect("200", "GET /v1/topics", "")
	if n, err := f.dial("HTTP").Read(make([]byte, 1)); err == nil || f.metric("network_connections_refused_total") != 1 {
		t.Errorf("a second connection read %d bytes, %v", n, err)
	}
	f.http.CloseIdleConnections()
	await(f.ctx, func() bool { return f.metric("network_connections") == 0 })
	f.expect("200", "GET /v1/topics", "")
}

func TestHTTPReadsRecordsAsTheCLIDoes(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.expect(failure(400, "invalid"), produce, `[{"value":"v","timestamp":1700000000}]`)
	f.expect(failure(400, "invalid"), produce, `[{"value":"v","topic":"other"}]`)
	f.expect("200", produce, `{"topic":"old","partition":4,"offset":9,"timestamp":"2024-01-01T00:00:00Z","append_time":true,`+
		`"headers":[{"name":"h","value":"x"}],"value":null,"value_base64":"/w=="}`, ndjson)
	f.expect(`200 {"records":[{"offset":0,"key":null,"value_base64":"/w==","timestamp":1704067200000,"headers":[{"key":"h","value":"x"}]}]`, consume, "")
	f.expect("200", "POST /v1/topics/t/partitions/0/records", `[{"value":"v","topic":"t","partition":0}]`)
}
