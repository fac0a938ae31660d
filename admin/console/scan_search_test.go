package console

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/clusterview"
	"ringlog/admin/search"
	"ringlog/broker/admission"
	"ringlog/cluster/rpc"
	"ringlog/extension"
)

type leaderFunc = func(*Console, context.Context, scanRequest) ([]scanResult, error)

func replaceLeader(c *Console, serve leaderFunc) {
	c.View = clusterview.New()
	c.scanQuery = clusterview.Register(c.View, rpc.ConsoleScan, c.serveScan)
	c.searchQuery = clusterview.Register(c.View, rpc.ConsoleSearch, func(ctx context.Context, q scanRequest) ([]scanResult, error) { return serve(c, ctx, q) })
}

// withLeader returns a client of a console whose searches go to serve. A response is its body, status, header, trailer and read error.
func withLeader(t *testing.T, serve leaderFunc, records ...extension.Record) func(path string, want ...string) {
	c, web := startConsole(t, func(c *Console) { replaceLeader(c, serve) }, records...)
	routes := http.NewServeMux()
	for _, route := range c.Routes(web) {
		routes.Handle(route.Pattern, route.Handler)
	}
	server := httptest.NewServer(routes)
	t.Cleanup(func() {
		if server.Close(); c.downloadMemory.Usage().InUseBytes+c.searchMemory.Usage().InUseBytes+c.Gateway().Memory.Usage().InUseBytes != 0 {
			t.Error("memory was not released")
		}
	})
	return func(path string, want ...string) {
		t.Helper()
		response, err := http.Get(server.URL + path + "&topic=orders")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		got := fmt.Sprint(string(body), response.Status, response.Header, response.Trailer, err)
		if slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(got, text) }) || strings.Contains(got, "No records") || strings.Contains(got, ">complete<") {
			t.Errorf("%s: want %q and no claim of completeness, got %s", path, want, got[max(0, len(got)-2000):])
		}
	}
}

const exportPath = apiPrefix + "records-export?"

func TestUnreachableLeaderIsReported(t *testing.T) {
	expect := withLeader(t, func(*Console, context.Context, scanRequest) ([]scanResult, error) {
		return nil, clusterview.Missing{Node: 2, Reason: clusterview.Unreachable}
	}, extension.Record{Value: []byte("paid")})
	expect("/ui/records?q=paid", "Partition 0: broker 2 is unreachable", "data-stalled", `rel="next"`)
	expect("/ui/records?filter=true&from=start", "0 found", "data-stalled")
}

func TestExportRejectsATruncatedRecord(t *testing.T) {
	expect := withLeader(t, func(c *Console, ctx context.Context, q scanRequest) ([]scanResult, error) {
		q.ValueBytes = 1
		return c.serveScan(ctx, q)
	}, extension.Record{Value: []byte("paid")})
	expect(exportPath, "409", "offset 0 is too large")
}

func TestLeaderWithoutRegistryIsReported(t *testing.T) {
	expect := withLeader(t, func(c *Console, ctx context.Context, q scanRequest) ([]scanResult, error) {
		q.Search.Registry = true
		return c.serveScan(ctx, q)
	}, extension.Record{Value: []byte("\x00\x00\x00\x00\x07abc")})
	expect("/ui/records?q=refunded", "1 record could not be examined", "lacks the schema-registry setting")
	expect(exportPath+"q=refunded", "409", "could not be examined")
}

func TestTypeErrorsAreReported(t *testing.T) {
	expect := withLeader(t, (*Console).serveScan, extension.Record{Value: []byte(`{"n":"x"}`)}, extension.Record{Value: []byte(`{}`)},
		extension.Record{Value: []byte(`{"n":1.5}`)}, extension.Record{Key: make([]byte, exportBufferBytes), Value: []byte(`{"n":0}`)})
	const reason = "partition 0, offset 0: cannot apply * to string and int"
	expect("/ui/records?filter=value.n*2>2", "1 found", "type error on 1 record,", reason, ">partial<")
	expect("/ui/records?filter=value.n*2>2&totals=0-0-0-false-false-2", "type error on 3 records")
	expect("/ui/records?filter=value.n*2>2&totals=4-0-0-false-false-0", "5 found", "type error on 1 record,")
	expect(apiPrefix+"records?filter=value.n*2>2", `"unexamined":0`, `"type_errors":1`, reason)
	expect(exportPath+"filter=value.n*2>2", "200 OK", "1.5", "Ringlog-Type-Errors:[1]")
	expect(exportPath+"filter=value.n*2<2", "200 OK", "Ringlog-Type-Errors:[1]")
}

func TestCSVStartsWithByteOrderMark(t *testing.T) {
	expect := withLeader(t, (*Console).serveScan, extension.Record{Value: []byte("Málaga")})
	expect(exportPath+"as=csv", "\xEF\xBB\xBFpartition,offset,", `,"Málaga",`)
	expect(exportPath+"as=csv&q=absent", "\xEF\xBB\xBFpartition,offset,")
}

func TestInterruptedExportFails(t *testing.T) {
	for cause, interrupt := range map[string]func(*scanResult){
		"disk failed":  func(r *scanResult) { r.Error = "disk failed" },
		"were removed": func(r *scanResult) { r.Start, r.Records = r.End, nil },
		"unreadable":   func(r *scanResult) { r.Records[0].Error = "corrupt" },
	} {
		expect := withLeader(t, func(c *Console, ctx context.Context, q scanRequest) ([]scanResult, error) {
			q.Limit = 1
			results, err := c.serveScan(ctx, q)
			if err == nil && q.Parts[0].At == 1 {
				interrupt(&results[0])
			}
			return results, err
		}, extension.Record{Value: make([]byte, exportBufferBytes)}, extension.Record{})
		expect(exportPath, "}\nEXPORT INCOMPLETE", cause, "unexpected EOF")
	}
}

func TestSearchLeavesMemoryToProducers(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	small := scanMemory{ctx: ended, memory: admission.New(32 << 20)}
	if err := small.beginSearch(); err != nil || small.holding.Bytes() != searchBytes || small.slotsPerSearch() != scansMax {
		t.Errorf("a search holds %d bytes and %d slots: %v", small.holding.Bytes(), small.slotsPerSearch(), err)
	}
	small.release()
	small.memory.Grow(new(admission.Holding), 20<<20)
	if err := small.beginSearch(); err == nil || small.memory.Usage().Waits != 0 {
		t.Errorf("without memory: %v, %+v", err, small.memory.Usage())
	}
}

func TestPagesDoNotWaitForSearches(t *testing.T) {
	expect := withLeader(t, func(c *Console, ctx context.Context, q scanRequest) ([]scanResult, error) {
		if held := c.pageMemory.Usage().InUseBytes; held != 0 {
			t.Errorf("a search holds %d bytes of other pages", held)
		}
		c.scanSlots.Grow(new(admission.Holding), scansMax)
		return c.serveScan(ctx, q)
	}, extension.Record{Value: []byte("paid")})
	expect(apiPrefix+"records?q=paid", `"text":"paid"`)
}

func TestFormulasStayText(t *testing.T) {
	for text, want := range map[string]string{"=1": "'=1", "+A1": "'+A1", "-1+A1": "'-1+A1", "@a": "'@a", " \n=1": " \n'=1", "\t=x": "\t'=x", "＝1": "'＝1", "-1.5": "-1.5",
		`a";=1`: `a"";'=1`, `a;"=1`: `a;""'=1`, "a\n@b": "a\n'@b", "a=-b": "a=-b", "[\n -1,\n \"@a\"]": "[\n -1,\n \"\"@a\"\"]"} {
		var got strings.Builder
		w := bufio.NewWriter(&got)
		if writeCell(w, []byte(text)); w.Flush() != nil || got.String() != `,"`+want+`"` {
			t.Errorf("%q became %q", text, &got)
		}
	}
}

func TestSearchFixture(t *testing.T) {
	const fixture = `{"Request":{"WholeHeaders":true,"Search":{"Text":"t","Expression":"e","Key":"aw==","Value":"aw==","HeaderName":"aw==","HeaderValue":"aw==",
		"KeyFormat":"int","ValueFormat":"cbor","Columns":["c"],"Registry":true}},
		"Result":{"Unexamined":2,"Reason":"r","TypeErrors":4,"TypeError":"t","Records":[{"Unexamined":1,"TypeErrors":3,"Summary":{"key":{"format":"null"},"value":{"text":"t","highlight":["","t",""]},"fields":["f"]}}]}}`
	var got, want struct {
		Request scanRequest
		Result  scanResult
	}
	k := []byte("k")
	want.Request = scanRequest{WholeHeaders: true, Search: &searchTerms{search.Query{Text: "t", Expression: "e", Key: k, Value: k, HeaderName: k, HeaderValue: k,
		KeyFormat: search.Integer, ValueFormat: search.CBOR}, []string{"c"}, true}}
	want.Result = scanResult{misses: misses{2, 4}, Reason: "r", TypeError: "t", Records: []scannedRecord{{misses: misses{1, 3},
		Summary: &recordSummary{shown{Format: "null"}, shown{Text: "t", Pieces: []string{"", "t", ""}}, []string{"f"}}}}}
	if err := json.Unmarshal([]byte(fixture), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
