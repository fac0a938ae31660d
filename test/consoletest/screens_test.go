package consoletest

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

// markup would add an element with the class "injected" if it were not escaped.
const markup = `"'></textarea></title><img class=injected src=x onerror=alert(1)>`

const beyondFloat = "9007199254740993"

func startRegistry(t testing.TB) (setting string) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/schemas/ids/7" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintf(w, `{"schema": %q}`, `{"type":"record","name":"Payment","fields":[{"name":"payment_id","type":"long"}]}`)
	}))
	t.Cleanup(registry.Close)
	return "schema-registry=" + registry.URL
}

// sound checks what must hold on every page at 800 px.
func (b *browser) sound() {
	b.t.Helper()
	faults := b.value(`[document.querySelector('.injected') && 'markup became an element',
		innerWidth !== ` + fmt.Sprint(b.width) + ` && 'the window has another width than was set',
		document.documentElement.scrollWidth > innerWidth && 'wider than the window',
		!document.querySelector('h1') && 'no heading',
		/[ >"ML]NaN|&lt;nil|%!|0x[0-9a-f]{9}|ZgotmplZ/.test(document.documentElement.outerHTML) && 'a malformed figure',
		[...document.querySelectorAll('input:not([type=hidden]), select, textarea')].some(e => !e.labels.length && !e.ariaLabel) && 'a field without a label',
		performance.getEntriesByType('resource').some(e => !e.name.startsWith(location.origin)) && 'an external request'].filter(Boolean).join(', ')`)
	if *screenshots != "" {
		b.screenshot(filepath.Join(*screenshots, fmt.Sprintf("%s-%04d.png", b.t.Name(), b.lastID)))
	}
	if faults != "" {
		b.t.Errorf("%s: %s", b.value("location.href"), faults)
	}
}

// seed fills a cluster with awkward data.
func (s *site) seed() {
	ctx := s.t.Context()
	s.create("orders", 3, map[string]*string{"max.message.bytes": new("2000000"), "retention.ms": new("86400000")})
	s.produce(
		&kgo.Record{Topic: "orders", Key: []byte(markup), Value: []byte(markup), Headers: []kgo.RecordHeader{{Key: markup, Value: []byte(markup)}}},
		&kgo.Record{Topic: "orders", Key: []byte("big-number"), Value: []byte(`{"id":` + beyondFloat + `,"note":"<i class=injected>"}`)},
		&kgo.Record{Topic: "orders", Key: []byte{0xff, 0xfe, 0}, Value: bytes.Repeat([]byte{0, 0x0e, 0xad, 0xbe, 0xef}, 1000)},
		&kgo.Record{Topic: "orders", Value: bytes.Repeat([]byte("W"), 1<<20)},
		&kgo.Record{Topic: "orders", Value: []byte("\x00\x00\x00\x00\x07\x82\x80\x80\x80\x80\x80\x80\x20")})
	s.commit("billing", "orders", 2, 0, 0)
	member := s.client(kgo.ConsumerGroup(markup), kgo.ClientID("client"+markup), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	must(s.t, member.CommitRecords(ctx, member.PollRecords(ctx, 1).Records()...))
	writer := s.client(kgo.TransactionalID("txn"+markup), kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(s.t, writer.BeginTransaction())
	must(s.t, writer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: 2, Value: []byte("uncommitted")}).FirstErr())
	_, err := s.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "unused-password"}})
	must(s.t, err)
	_, err = s.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new(markup)}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 5e6}}}})
	must(s.t, err)
}

func TestScreens(t *testing.T) {
	t.Parallel()
	b := startBrowser(t)
	s := startSite(t, "ringlog.lag.interval.ms=200", startRegistry(t))
	s.seed()
	b.resize(800, 900)
	for _, page := range [][]string{
		{"topics", "orders", "in sync"},
		{"topic-config?topic=orders", "retention.ms", "86400000", "24 h"},
		{"records", "Choose a topic", "orders"},
		{"records?topic=orders&committed=false", markup, `{"id": ` + beyondFloat, "000eadbeef", "WWW", `{"payment_id": ` + beyondFloat, "uncommitted"},
		{"records?topic=orders&from=start&value=" + url.QueryEscape(markup), "Oldest first", markup},
		{"record?topic=orders&offset=0", markup + "\t" + markup},
		{"record?topic=orders&offset=1", `"id": ` + beyondFloat, "holds it", "billing", "passed", "1 to go"},
		{"record?topic=orders&offset=2", "00 0e ad be ef", "Not decoded"},
		{"record?topic=orders&offset=3", "1.05 MB", "Only the beginning"},
		{"record?topic=orders&offset=4", "avro, schema 7", beyondFloat},
		{"hot-keys?topic=orders", "big-number", markup},
		{"groups", "billing", markup},
		{"group?group=" + url.QueryEscape(markup), "client" + markup, "member joined", "Stable"},
		{"reset-offsets?to=end&group=" + url.QueryEscape(markup), "1 active member"},
		{"topic?topic=orders", "End offset", "billing"},
		{"users", "alice", "SCRAM-SHA-256"},
		{"acls", "No ACLs"},
		{"quotas", markup, "5 MB/s"},
		{"transactions", "txn" + markup, "Ongoing"},
		{"broker?node=2", "Broker 2", "node-2/logs", "online", "free"},
		{"", "3 of 3 up", "3 of 3 voters up", "Throughput", "orders"},
	} {
		b.visit(s.ui(page[0]), page[1:]...)
		b.sound()
	}

	t.Log("pages refresh in place")
	b.open(s.ui("topics"))
	b.value("window.kept = true")
	b.fill("q", "nothing-like-it")
	b.expect("No topic matches")
	b.fill("q", "ORD")
	b.await("window.kept && location.search === '?q=ORD' && document.querySelectorAll('tbody tr').length === 1")

	t.Log("keys and theme")
	b.press("g", "p")
	b.expect("1 Gbps", "10 Gbps", "25 Gbps")
	b.sound()
	background := "getComputedStyle(document.body).backgroundColor"
	light := b.value(background)
	b.value("document.querySelector('#theme').click()")
	b.await(background + " !== " + quoted(light))

	t.Log("the planner follows its form")
	b.fill("rate", "1M/s", "record_bytes", "1kB", "replicas", "3", "groups", "1")
	b.await("[...document.querySelectorAll('.big')].map(e => parseInt(e.innerText)).join() === '52,6,6' && location.search.includes('rate=1M')")
	b.tolerated = "status of 400"
	b.fill("rate", markup)
	b.expect("is not a rate")
	b.sound()

	t.Log("changes")
	b.open(s.ui("create-topic"))
	b.fill("topic", "made", "partitions", "2", "config", "retention.ms="+markup)
	b.click("Create topic")
	b.await("document.querySelector('[role=alert]') !== null && document.querySelector('[name=topic]').value === 'made'")
	b.sound()
	b.fill("config", "retention.ms=2d")
	b.click("Create topic")
	b.expect("The topic was created")
	b.click("Alter")
	b.fill("config", "retention.ms=3d")
	b.click("Alter topic")
	b.expect("The topic was changed", "259200000")
	b.click("Delete")
	b.fill("confirm", "mad")
	b.click("Delete topic")
	b.expect("enter the topic's name again")
	b.tolerated = ""
	b.fill("confirm", "made")
	b.click("Delete topic")
	b.await(showing([]string{"The topic was deleted"}) + " && !document.querySelector('tbody').innerText.includes('made')")
	b.open(s.ui("produce?topic=orders"))
	b.fill("partition", "1", "key", "from-form", "value", "two\nlines", "headers", "origin=console")
	b.click("Produce")
	b.expect("The record was produced", "Partition 1, offset 0", "two\nlines", "9 B", "origin\tconsole")
	b.open(s.ui("alter-topic?topic=orders"))
	b.tolerated = "status of 409"
	b.fill("config", "retention.ms=7ms")
	b.click("Alter topic")
	b.expect("past a retention of 7ms", "Nothing was changed", "Delete these records")
	b.sound()
	b.open(s.ui("reset-offsets"))
	b.tolerated = "status of 400"
	b.fill("group", "billing", "to", "2200-01-01")
	b.click("Preview")
	b.expect("is in the future")
	b.tolerated = ""
	b.fill("to", "start")
	b.click("Preview")
	b.expect("2 records are read again and 0 skipped")
	b.sound()
	b.click("Commit these offsets")
	b.expect("The offsets were reset")
	offsets, err := s.admin.FetchOffsets(t.Context(), "billing")
	if must(t, err); offsets["orders"][0].At != 0 {
		t.Errorf("after the reset: %+v", offsets)
	}

	t.Log("live tail")
	b.open(s.ui("records?topic=orders&partition=1"))
	b.click("Live tail")
	s.produce(&kgo.Record{Topic: "orders", Partition: 1, Value: []byte("tailed" + markup)})
	b.expect("tailed" + markup)
	var burst []*kgo.Record
	for i := range 3000 {
		burst = append(burst, &kgo.Record{Topic: "orders", Partition: 1, Value: fmt.Appendf(nil, "burst-%d", i)})
	}
	s.produce(burst...)
	b.expect("burst-2999", "records skipped to keep up")
	b.sound()
	if places := b.value("[...document.querySelectorAll('tbody a')].map(a => a.innerText).filter((place, i, all) => all.indexOf(place) !== i).join()"); places != "" {
		t.Errorf("the tail repeats %s", places)
	}

	t.Log("queues")
	s.testQueues(b)

	t.Log("mirrors")
	s.testMirrors(b)

	t.Log("latency and plots")
	awaitSlowly(t, "sampled stages", func() error {
		s.produce(&kgo.Record{Topic: "orders", Partition: 1})
		var latency struct{ Stages, History []any }
		if err := s.get(0, "latency", &latency); err != nil || len(latency.Stages) == 0 || len(latency.History) == 0 {
			return fmt.Errorf("%+v, %v", latency, err)
		}
		return nil
	})
	b.visit(s.ui("latency"), "The longest stage is", "validation", "queue", "fsync", "replication", "response", "p99 by broker", "min ago")
	b.sound()

	t.Log("an open overview names a killed node")
	b.open(s.ui("overview"))
	early := s.earlyPoint()
	s.Nodes[2].Kill()
	b.expect("Broker 3 is ", "2 of 3 up")
	b.sound()

	t.Log("its share stays in the plots, also after its restart")
	s.expectPoint(0, early)
	must(t, s.Nodes[2].Start(t.Context()))
	s.expectPoint(2, early)
}

func TestLogin(t *testing.T) {
	t.Parallel()
	b := startBrowser(t)
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--set", "super.users=User:admin", "--set", "ringlog.bootstrap.user=admin:correct-horse"}})
	address := "http://" + broker.AdminAddress + "/ui/"
	(&site{t: t}).await("the console's address in the log", func() error {
		if log := broker.Log(); !strings.Contains(log, "console="+address) {
			return fmt.Errorf("%s", log)
		}
		return nil
	})
	b.resize(800, 900)
	b.open(address + "users?q=adm")
	b.tolerated = "status of 401"
	b.fill("user", markup, "password", "wrong")
	b.click("Log in")
	b.expect("invalid credentials")
	b.sound()
	b.fill("user", "admin", "password", "correct-horse")
	b.click("Log in")
	b.await("location.search === '?q=adm' && " + showing([]string{"User:admin", "SCRAM-SHA"}))
	b.tolerated = ""
	for page, text := range map[string]string{"overview": "No topics yet", "topics": "No topics", "groups": "No groups", "latency": "No produce requests", "planner": "The cluster is idle"} {
		b.visit(address+page, text)
		b.sound()
	}
	b.click("Log out")
	b.visit(address+"overview", "Password")
}
