package consoletest

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/testenv"
)

// listSite is a broker with a browser on its record list.
type listSite struct {
	*single
	b        *browser
	registry string
}

func TestRecordList(t *testing.T) {
	t.Parallel()
	b := startBrowser(t)
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schema": %q}`, `{"type":"record","name":"P","fields":[{"name":"state","type":{"type":"enum","name":"S","symbols":["NEW","REFUNDED"]}},{"name":"total","type":"long"}]}`)
	}))
	defer registry.Close()
	for i, start := range []func(testing.TB, ...string) *single{startStandalone, startSecured} {
		s, secured := listSite{start(t, "schema-registry="+registry.URL), b, registry.URL}, i == 1
		b.open(s.ui("topics")) // records cannot be opened from another site
		if s.seed(); secured {
			s.logInReader()
		}
		if !secured && !testenv.Soak() { // only the rows differ for a user who may write
			b.open(s.ui("records?topic=orders"))
			s.rows(true)
			continue
		}
		s.search()
		s.rows(!secured)
		s.cancelAndResume()
		s.export()
		s.tail()
	}
}

func (s listSite) produce(records ...*kgo.Record) {
	must(s.t, s.kafka.ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s listSite) seed() {
	for topic, partitions := range map[string]int32{"orders": 1, "copy": 1, "wide": 66} {
		_, err := s.admin.CreateTopic(s.t.Context(), partitions, 1, nil, topic)
		must(s.t, err)
	}
	order := func(key, value string, headers ...kgo.RecordHeader) *kgo.Record {
		return &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte(value), Headers: headers}
	}
	s.produce(order("order-0", "\x00\x00\x00\x00\x07\x02\xce\x49"),
		order("order-1", `{"state":"paid","total":120,"to":{"street":"M\u00fchlweg 4"},"note":"<i class=injected>"}`, kgo.RecordHeader{Key: "source", Value: []byte("web")}),
		order("order-2", `{"log":"`+strings.Repeat("line ", 20_000)+`","state":"unpaid"}`),
		order("\x00\x00\x30\x39", "\x81\xa5state\xa6packed"),
		order("order-4", "\xa1\x65state\x67concise"),
		order("=1+1", "", slices.Repeat([]kgo.RecordHeader{{Key: "\xff"}, {Value: bytes.Repeat([]byte("x"), 300)}}, 40)...),
		&kgo.Record{Topic: "orders"},
		&kgo.Record{Topic: "wide", Value: []byte("needle first")},
		&kgo.Record{Topic: "wide", Partition: 1, Value: []byte("\x00\x00\x00\x00\x07\x7e")},
		&kgo.Record{Topic: "wide", Partition: 65, Value: []byte("needle last")})
}

func (s listSite) logInReader() {
	s.addUser("reader")
	_, err := s.admin.CreateACLs(s.t.Context(), kadm.NewACLs().Allow("User:reader").Topics("orders", "wide").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	must(s.t, err)
	s.b.logIn(s.ui(""), "reader")
	s.press("#theme") // for the screenshots
	if _, err := s.download("http://"+s.AdminAddress+"/v1/console/records-export?topic=copy", "same-origin"); !strings.Contains(fmt.Sprint(err), "lacks the ACL") {
		s.t.Errorf("export without Read: %v", err)
	}
}

func (s listSite) download(address, site string) ([]byte, error) {
	request, err := http.NewRequest(http.MethodGet, address, nil)
	must(s.t, err)
	request.SetBasicAuth("reader", testPassword)
	request.Header.Set("Sec-Fetch-Site", site)
	return body(http.DefaultClient.Do(request))
}

// shows waits until the selected elements have these texts.
func (s listSite) shows(selector string, texts ...string) {
	s.t.Helper()
	s.b.await(fmt.Sprintf("[...document.querySelectorAll(%q)].map(e => e.textContent).join('|') === %s", selector, quoted(strings.Join(texts, "|"))))
}

func (s listSite) press(selector string) {
	s.b.value(fmt.Sprintf("document.querySelector(%q).click()", selector))
}

func (s listSite) search() {
	for _, c := range []struct{ query, offset, mark string }{
		{"q=refunded", "0", "REFUNDED"},
		{"value=4711&key=order", "0", "order|4711"},
		{"q=MÜHLWEG&committed=true", "1", `M\u00fchlweg`},
		{`value="state": "paid"&header=source=we`, "1", `"state": "paid"|we`},
		{"q=12345&key_format=int&from=3&filter=" + url.QueryEscape(`value.state == "packed"`), "3", "12345"},
		{"filter=" + url.QueryEscape(`value.state == "concise"`), "4", ""},
	} {
		s.b.open(s.ui("records?topic=orders&" + c.query))
		s.shows(".record a", "0 · "+c.offset)
		s.shows("mark", c.mark)
		s.b.expect("complete")
		if strings.HasPrefix(c.query, "value=") {
			s.shows("#equivalent pre")
			continue
		}
		command := s.b.value("document.querySelector('#equivalent pre').textContent")
		if got := s.shell("export REGISTRY_URL=" + s.registry + "; " + command + " --format %o 2>/dev/null"); got != c.offset {
			s.t.Errorf("%s printed the offsets %q", command, got)
		}
	}
}

func (s listSite) rows(mayWrite bool) {
	b := s.b
	b.fill("q", "PAID", "filter", "", "columns", "state, to.street")
	b.click("Search")
	s.shows("td.field", "unpaid", "–", "paid", "Mühlweg 4")
	s.shows("mark", "paid", "paid")
	s.press(".record:last-child .expand")
	s.shows(".expanded mark", "paid")
	b.await(fmt.Sprintf(`!!document.querySelector('.expanded a[href$="produce?resend=0%%3A1&topic=orders"]') === %t`, mayWrite))
	b.value("navigator.clipboard.writeText = async text => { window.copied = text }")
	s.press(".expanded .copy-text")
	b.await("window.copied === 'order-1'")
	b.sound()
	b.resize(390, 1500)
	b.await("document.querySelector('td.value').offsetWidth > 300")
	b.sound()
	b.resize(1440, 1100)
	s.press("[aria-expanded=true]")
	s.shows(".expanded")
}

func (s listSite) cancelAndResume() {
	b := s.b
	b.open(s.ui("records?topic=wide&q=last"))
	b.expect("needle last", "partial", "1 record could not be examined", "partition 1, offset 0")
	b.open(s.ui("records?topic=wide&q=needle&limit=1"))
	b.expect("needle first", "paused", "partitions 0–63 of 66")
	b.value("const send = fetch, held = Promise.withResolvers(); window.fetch = (...request) => held.promise.then(() => send(...request))")
	s.press("#resume")
	b.expect("searching")
	b.sound()
	s.press("#cancel")
	b.expect("paused")
	s.press("#resume")
	b.value("held.resolve()")
	b.expect("2 found", "1 record could not be examined")
	s.shows(".record a", "0 · 0", "65 · 0")
	if got := s.exported("#errors a"); bytes.Count(got, []byte("needle")) != 2 {
		s.t.Errorf("export of all partitions: %s", got)
	}
}

func (s listSite) exported(selector string) []byte {
	address := s.b.value(fmt.Sprintf("document.querySelector(%q).href", selector))
	if _, err := s.download(address, "cross-site"); !strings.Contains(fmt.Sprint(err), "403") {
		s.t.Errorf("export from another site: %v", err)
	}
	data, err := s.download(address, "same-origin")
	must(s.t, err)
	return data
}

func (s listSite) export() {
	s.b.open(s.ui("records?topic=orders&columns=state,@type"))
	s.b.sound()
	file := filepath.Join(s.t.TempDir(), "orders.jsonl")
	must(s.t, os.WriteFile(file, s.exported("[href*='as=jsonl']"), 0o600))
	s.shell("ringlog produce copy --input json < " + file)
	if got, want := s.shell("ringlog consume copy --until end --json"), s.shell("ringlog consume orders --until end --json"); strings.ReplaceAll(got, `"copy"`, `"orders"`) != want {
		s.t.Errorf("the copy differs: %.1000s", got)
	}
	rows, err := csv.NewReader(bytes.NewReader(s.exported("[href*='as=csv']"))).ReadAll()
	if err != nil || len(rows) != 8 || rows[0][9] != "'@type" || rows[1][8] != "REFUNDED" || len(rows[3][4]) < 100_000 || rows[6][3] != "'=1+1" {
		s.t.Errorf("CSV: %.60q, %v", rows, err)
	}
}

func (s listSite) tail() {
	s.b.open(s.ui("records?topic=orders&q=shipped&columns=total&tail=true"))
	s.produce(&kgo.Record{Topic: "orders", Value: []byte(`{"total":1}`)}, &kgo.Record{Topic: "orders", Value: []byte(`{"state":"Shipped","total":2}`)})
	s.shows("td.field, mark", "2", "Shipped")
	s.press(".expand")
	s.shows(".expanded mark", "Shipped")
	s.b.navigate("document.querySelector('.record a').click()")
	s.b.sound()
}
