package main

// The tables of this file apply package logend's rules to every interface. TestEveryReaderIsInTheTables keeps them whole.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/extension"
	"ringlog/perf/lab"
	"ringlog/server/servertest"
)

// endsSite is a cluster with a topic "orders" with one partition.
type endsSite struct{ settingsSite }

func newEndsSite(t *testing.T, nodes int) endsSite {
	s := endsSite{newSettingsSite(t, servertest.Options{Nodes: nodes, Settings: map[string]string{"admin-addr": "127.0.0.1:0", "http-addr": "127.0.0.1:0",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "group.initial.rebalance.delay.ms": "0"}})}
	s.do("topic create orders --partitions 1")
	return s
}

func (s endsSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s endsSite) producer(options ...kgo.Opt) *kgo.Client {
	producer, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.KafkaAddrs()...), kgo.DefaultProduceTopic("orders"))...)
	s.check(err)
	s.t.Cleanup(producer.Close)
	return producer
}

// write produces the values "order-N".
func (s endsSite) write(producer *kgo.Client, first, last int) {
	var records []*kgo.Record
	for i := first; i <= last; i++ {
		records = append(records, kgo.StringRecord(fmt.Sprint("order-", i)))
	}
	s.check(producer.ProduceSync(s.t.Context(), records...).FirstErr())
}

// begin leaves a transaction open with one record that is no order.
func (s endsSite) begin(id string) *kgo.Client {
	producer := s.producer(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	s.check(producer.BeginTransaction())
	s.check(producer.ProduceSync(s.t.Context(), kgo.StringRecord("other")).FirstErr())
	return producer
}

func (s endsSite) command(line string) (string, error) {
	if strings.Contains(line, "--protocol native") {
		line += " --native-addr " + s.NativeAddrs()[0]
	}
	output, said, code := s.script.execute(s.t, nil, strings.Fields(line)...)
	if code != 0 {
		return output, fmt.Errorf("exit code %d: %s", code, said)
	}
	return output, nil
}

func (s endsSite) get(address any, path string) (string, error) {
	response, err := http.Get(fmt.Sprint("http://", address, path))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

func (s endsSite) console(path string) (string, error) {
	return s.get(s.Server(1).AdminAddr(), "/v1/console/"+path)
}

// search follows the cursor to its end.
func (s endsSite) search(query string) (all string, err error) {
	parameters, _ := url.ParseQuery("topic=orders&" + query)
	for {
		body, err := s.console("records?" + parameters.Encode())
		var page struct{ Data struct{ Cursor string } }
		if err := cmp.Or(err, json.Unmarshal([]byte(body), &page)); err != nil {
			return all, err
		}
		all += body
		if page.Data.Cursor == "" {
			return all, nil
		}
		parameters.Set("cursor", page.Data.Cursor)
	}
}

// loadNatively polls until done says that the consumer has all.
func (s endsSite) loadNatively(done func(c *client.Consumer, end int64) bool) (all string, err error) {
	ctx := s.t.Context()
	c, err := client.Dial(ctx, client.Config{Brokers: s.NativeAddrs()})
	if err != nil {
		return "", err
	}
	defer c.Close()
	ends, endErr := c.Offsets(ctx, "orders", client.Latest())
	consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{"orders"}})
	if err := cmp.Or(endErr, err); err != nil {
		return "", err
	}
	defer consumer.Close(ctx)
	for all == "" || !done(consumer, ends[0]) {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return all, err
		}
		for _, r := range records {
			all += string(r.Value) + "\n"
		}
	}
	return all, nil
}

// readPages reads as an added frontend does, up to end or an empty page.
func (s endsSite) readPages(end int64) (all string, err error) {
	for at, more := int64(0), true; more && at < end && err == nil; {
		err = s.Server(1).Log().Read(s.t.Context(), extension.ReadRequest{Topic: "orders", Offset: at}, func(page extension.Page) error {
			for _, r := range page.Records {
				all += string(r.Value) + "\n"
			}
			at, more = page.Next, len(page.Records) > 0
			return nil
		})
	}
	return all, err
}

const recordsPath = "/v1/topics/orders/partitions/0/records"

// endReader reads to the end, and must return the orders from first to 100.
type endReader struct {
	first int
	read  func(endsSite) (string, error)
}

// endReaders have their entry in a registry before the colon.
func endReaders(between time.Time) map[string]endReader {
	console := func(path string) func(endsSite) (string, error) {
		return func(s endsSite) (string, error) { return s.console(path) }
	}
	search := func(query string) func(endsSite) (string, error) {
		return func(s endsSite) (string, error) { return s.search(query) }
	}
	since := fmt.Sprint("@", between.UnixMilli())
	readers := map[string]endReader{
		"console: export":           {1, console("records-export?topic=orders")},
		"console: CSV export":       {1, console("records-export?topic=orders&as=csv")},
		"console: export from time": {51, console("records-export?topic=orders&from=" + since)},
		"console: export from 61":   {61, console("records-export?topic=orders&from=61")},
		"console: list":             {1, search("limit=7")},
		"console: search":           {1, search("q=ORDER-")},
		"console: search forward":   {1, search("q=ORDER-&from=start&limit=7")},
		"console: search from time": {51, search("q=ORDER-&from=" + since)},
		"Read: to an empty page":    {1, func(s endsSite) (string, error) { return s.readPages(1 << 60) }},
		"Offsets: then Read": {1, func(s endsSite) (string, error) {
			_, end, err := s.Server(1).Log().Offsets(s.t.Context(), "orders", 0)
			all, readErr := s.readPages(end)
			return all, cmp.Or(err, readErr)
		}},
		"/records: to an empty page": {1, func(s endsSite) (all string, err error) {
			for at := int64(0); ; {
				body, err := s.get(s.Server(1).FrontendAddr("HTTP"), fmt.Sprint(recordsPath, "?offset=", at))
				var page struct {
					Records []any
					Next    int64 `json:"next_offset"`
				}
				if err := cmp.Or(err, json.Unmarshal([]byte(body), &page)); err != nil || len(page.Records) == 0 {
					return all, err
				}
				all, at = all+body, page.Next
			}
		}},
		"/records/{offset}: the last": {100, func(s endsSite) (string, error) { return s.get(s.Server(1).FrontendAddr("HTTP"), recordsPath+"/100") }},
		"client: Offsets": {1, func(s endsSite) (string, error) {
			return s.loadNatively(func(c *client.Consumer, end int64) bool {
				return c.Offsets()[client.TopicPartition{Topic: "orders"}] >= end
			})
		}},
	}
	for _, protocol := range []string{"kafka", "native"} {
		for flags, first := range map[string]int{"--until end": 1, "--until end --group " + protocol: 1, "--until 0s": 1,
			"--until end --from -5": 96, "--until end --from " + since: 51, "--until end --search order": 1} {
			line := "consume orders --protocol " + protocol + " " + flags
			readers["consume --until: "+line] = endReader{first, func(s endsSite) (string, error) { return s.command(line) }}
		}
	}
	return readers
}

var orderPattern = regexp.MustCompile(`order-(\d+)`)

// wantOrders checks that text has each order from first to last once, and no other.
func wantOrders(t *testing.T, name, text string, err error, first, last int) {
	t.Helper()
	var want []string
	for i := first; i <= last; i++ {
		want = append(want, fmt.Sprint("order-", i))
	}
	got := orderPattern.FindAllString(text, -1)
	slices.Sort(got)
	if slices.Sort(want); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s: %d orders, want those from %d to %d: %v", name, len(got), first, last, err)
	}
}

// startUntil starts a command, and returns once it has said a text or ended.
func (s endsSite) startUntil(line, text string) (output func() (string, error)) {
	seen, ended := make(chan struct{}), make(chan struct{})
	cue := &cueWriter{cue: regexp.MustCompile(text), onCue: sync.OnceFunc(func() { close(seen) })}
	var printed bytes.Buffer
	var code exitCode
	go func() {
		defer close(ended)
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		code = run(ctx, environment{output: &printed, errorOutput: cue, variable: func(name string) string { return s.script.variables[name] }}, strings.Fields(line))
	}()
	select {
	case <-seen:
	case <-ended:
		s.t.Errorf("%s ended without saying %s", line, text)
	}
	return func() (string, error) {
		if <-ended; code != 0 {
			return printed.String(), fmt.Errorf("exit code %d: %s", code, cue.text.String())
		}
		return printed.String(), nil
	}
}

func TestEveryReaderReachesRecordsBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 3)
	plain, between := s.producer(), time.Now().Add(-time.Hour)
	writeOld := func(first, last int) {
		for i := first; i <= last; i++ {
			s.check(plain.ProduceSync(t.Context(), &kgo.Record{Value: fmt.Append(nil, "order-", i), Timestamp: between.Add(time.Duration(i-51) * time.Second)}).FirstErr())
		}
	}
	writeOld(1, 10)
	sink := s.producer(kgo.TransactionalID("sink"), kgo.TransactionTimeout(10*time.Minute))
	s.check(sink.BeginTransaction())
	s.check(sink.ProduceSync(t.Context(), &kgo.Record{Value: []byte("other"), Timestamp: between.Add(-time.Hour)}).FirstErr())
	writeOld(11, 100)

	var readers sync.WaitGroup
	for name, reader := range endReaders(between) {
		readers.Go(func() {
			text, err := reader.read(s)
			for err != nil && strings.Contains(err.Error(), "too many exports") {
				text, err = reader.read(s)
			}
			wantOrders(t, name, text, err, reader.first, 100)
		})
	}
	readers.Go(func() {
		text, err := s.loadNatively(func(c *client.Consumer, _ int64) bool {
			lag, err := c.Lag(t.Context())
			return err == nil && lag[client.TopicPartition{Topic: "orders"}] <= 1 // the marker
		})
		wantOrders(t, "client: Lag", text, err, 1, 100)
	})
	named := s.startUntil("consume orders --until 101", `open transaction "sink" at offset 10 of orders, partition 0`)
	s.check(sink.EndTransaction(t.Context(), kgo.TryAbort))
	text, err := named()
	wantOrders(t, "consume up to an offset", text, err, 1, 100)
	readers.Wait()
}

// With Flink or Streams, one transaction follows another.
func TestALaterTransactionDoesNotMoveTheEnd(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	first := s.begin("first")
	s.write(s.producer(), 1, 20)
	outputs, cursors := map[string]func() (string, error){}, map[string]string{}
	for _, flags := range []string{"", "--protocol native --native-addr " + s.NativeAddrs()[0]} {
		outputs[flags] = s.startUntil("consume orders --until end "+flags, "waiting for")
	}
	for _, from := range []string{"", "start"} {
		body, err := s.console("records?topic=orders&from=" + from)
		var page struct{ Data struct{ Cursor string } }
		s.check(cmp.Or(err, json.Unmarshal([]byte(body), &page)))
		cursors[from] = page.Data.Cursor
	}
	s.begin("second")
	s.check(first.EndTransaction(t.Context(), kgo.TryCommit))
	for flags, output := range outputs {
		text, err := output()
		wantOrders(t, "consume "+flags, text, err, 1, 20)
	}
	for from, cursor := range cursors {
		text, err := s.search("from=" + from + "&cursor=" + cursor)
		wantOrders(t, "search from "+from, text, err, 1, 20)
	}
}

func TestAQueueEndsAtALaterTransaction(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	first := s.begin("first")
	s.write(s.producer(), 1, 20)
	output := s.startUntil("consume orders --queue mailer --until end", `waiting for open transaction "first"`)
	s.begin("second")
	s.check(first.EndTransaction(t.Context(), kgo.TryCommit))
	text, err := output()
	wantOrders(t, "the queue", text, err, 1, 20)
}

func TestPollersDoNotWaitForATransaction(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	s.check(s.begin("first").EndTransaction(t.Context(), kgo.TryCommit))
	s.do("consume orders --until 2") // waits for the marker
	s.begin("second")
	poller := http.Client{Timeout: patience}
	for path, want := range map[string]int{"?offset=1&max_wait_ms=0": http.StatusOK, "/1": http.StatusNotFound} {
		response, err := poller.Get(fmt.Sprint("http://", s.Server(1).FrontendAddr("HTTP"), recordsPath, path))
		s.check(err)
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: status %d, want %d", path, response.StatusCode, want)
		}
	}
}

func TestTrimSaysThatItCountsFromAnOpenTransaction(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	s.write(s.producer(), 1, 6)
	s.begin("open")
	output, said, _ := s.script.execute(t, nil, strings.Fields("topic trim orders --to -2 --dry-run")...)
	requireAll(t, strings.Join(strings.Fields(said+output), " "), "-2 counts back from the open transaction at offset 6", "0 0 4")
}

func TestWaitForTheLastRecordsEndsWithTheTopic(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	s.begin("open")
	const line = "consume orders --from -3 --until end"
	overKafka := s.startUntil(line, "waiting for")
	natively := s.startUntil(line+" --protocol native --native-addr "+s.NativeAddrs()[0], "waiting for")
	s.do("topic delete orders --yes")
	for _, output := range []func() (string, error){overKafka, natively} {
		if _, err := output(); err == nil || !strings.Contains(err.Error(), "was deleted") || strings.Contains(err.Error(), "recovery") {
			t.Errorf("got %v, want the deletion", err)
		}
	}
}

func TestUntilWaitsForItsTime(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	s.do("topic create idle --partitions 2")
	producer, until := s.producer(), time.Now().Add(time.Hour)
	s.write(producer, 1, 3)
	outputs, idle := map[string]func() (string, error){}, map[string]func() (string, error){}
	for _, flags := range []string{"", "--protocol native --native-addr " + s.NativeAddrs()[0]} {
		for _, group := range []string{"", fmt.Sprint(" --group g", len(flags))} {
			outputs[flags+group] = s.startUntil(fmt.Sprint("consume orders --until @", until.UnixMilli(), " ", flags, group), "waiting for --until")
		}
		idle[flags] = s.startUntil(fmt.Sprint("consume idle --until @", time.Now().Add(2*time.Second).UnixMilli(), " ", flags), "waiting for --until")
	}
	for flags, output := range idle { // only the clock can end these
		text, err := output()
		wantOrders(t, "idle "+flags, text, err, 1, 0)
	}
	s.write(producer, 4, 6)
	s.check(producer.ProduceSync(t.Context(), &kgo.Record{Value: []byte("order-7"), Timestamp: until}).FirstErr())
	for flags, output := range outputs {
		text, err := output()
		wantOrders(t, flags, text, err, 1, 6)
	}
}

// recordCounters move by records in a topic whose orders 1 to 4 have the offsets 0, 4, 6 and 8, with an aborted record at
// 2 and markers between. The group billing is at offset 1. Each result must match its pattern.
var recordCounters = map[string]struct{ line, want string }{
	"consume --from: kafka":   {"consume orders --from -2 --until end", `^order-3\norder-4\n$`},
	"consume --from: native":  {"consume orders --from -2 --until end --protocol native", `^order-3\norder-4\n$`},
	"consume --until: kafka":  {"consume orders --until -3", `^order-1\n$`},
	"consume --until: native": {"consume orders --until -3 --protocol native", `^order-1\n$`},
	"consume --from: aborted": {"consume orders --from -4 --until end --isolation read_uncommitted", `^other\norder-2\n`},
	"group reset --to: +1":    {"group reset billing --to +1", `orders +0 +1 +5 `},
	"group reset --to: -1":    {"group reset billing --to -1", `orders +0 +1 +8 `},
	"group reset --shift: 2":  {"group reset billing --shift 2", `orders +0 +1 +7 `},
	"group reset --shift: 9":  {"group reset billing --shift 9", `orders +0 +1 +10 .*not in the log`},
	"queue reset --to: -2":    {"queue reset mailer --topic orders --to -2", `orders +0 +- +6 `},
	"topic trim --to: -3":     {"topic trim orders --to -3 --dry-run", `0 +0 +4\b`},
	"console: shift":          {"reset-offsets?group=billing&shift=1", `"skipped":1,"offsets":"orders:0:5"`},
	"console: reset to -1":    {"reset-offsets?group=billing&to=-1", `"skipped":2,"offsets":"orders:0:8"`},
	"console: reset to end":   {"reset-offsets?group=billing&to=end", `"skipped":3,"offsets":"orders:0:10"`},
	"console: export from -2": {"records-export?topic=orders&from=-2", `^.*order-3.*\n.*order-4.*\n$`},
}

func TestEveryDistanceCountsRecords(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 3)
	writer := s.producer(kgo.TransactionalID("writer"))
	for _, value := range []string{"order-1", "other", "order-2", "order-3", "order-4"} {
		s.check(writer.BeginTransaction())
		s.check(writer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
		s.check(writer.EndTransaction(t.Context(), value != "other"))
	}
	s.do("consume orders --until 10") // waits for the last marker
	s.do("group reset billing --topic orders --to 1 --execute")
	for name, c := range recordCounters {
		do := s.command
		if strings.HasPrefix(name, "console") {
			do = s.console
		}
		if got, err := do(c.line); err != nil || !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: %q does not match %s: %v", name, got, c.want, err)
		}
	}
}

func TestEveryReaderIsInTheTables(t *testing.T) {
	t.Parallel()
	names := slices.Concat(slices.Collect(maps.Keys(endReaders(time.Time{}))), slices.Collect(maps.Keys(recordCounters)))
	exempt := map[string]string{
		"queue redrive --from": "brokers write dead letters without transactions",
		"/tail":                "it has no end", "Subscribe": "it has no end", "Await": "it reports a timeout, not an end",
		"OffsetAt": "it returns a start", "Trim": "its Latest must not delete an open transaction",
		"CommitCursors": "it is Commit with cursors", "CommittedCursors": "it returns starts", "TrimCursor": "Trim calls it",
	}
	require := func(entry string) {
		if exempt[entry] == "" && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, entry+":") }) {
			t.Errorf("add %s to endReaders or recordCounters", entry)
		}
	}
	documented(func(command *cobra.Command) {
		command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			if !strings.HasPrefix(flag.Usage, "alias of") && (strings.Contains(flag.Usage, "`position`") || flag.Name == "shift") {
				require(subcommandPath(command) + " --" + flag.Name)
			}
		})
	})
	for method := range reflect.TypeFor[extension.Log]().Methods() {
		if signature := method.Type.String(); regexp.MustCompile(`int64|ReadRequest|Cursor`).MatchString(signature) {
			require(method.Name)
		}
	}
	s := newEndsSite(t, 1)
	specification, err := s.get(s.Server(1).FrontendAddr("HTTP"), "/v1/openapi.yaml")
	routes := regexp.MustCompile(`(?m)^  /v1/topics/\{topic\}/partitions/\{partition\}(\S+):`).FindAllStringSubmatch(specification, -1)
	if len(routes) == 0 {
		s.check(errors.Join(err, errors.New("the specification has no route for a partition")))
	}
	for _, route := range routes {
		require(route[1])
	}
}

func TestEveryDriverNoticesRecordsThatAreNotStored(t *testing.T) {
	t.Parallel()
	s := newEndsSite(t, 1)
	s.do("topic create small --partitions 1 --set max.message.bytes=4096")
	var runs sync.WaitGroup
	try := func(line string, recordBytes int) {
		runs.Go(func() {
			_, err := s.command(fmt.Sprint(line, " --rate 100 --duration 300ms --record-bytes ", recordBytes))
			if rejected := recordBytes > 4096; (err != nil) != rejected || rejected && !regexp.MustCompile("not stored|larger than").MatchString(err.Error()) {
				t.Errorf("%s with %d bytes: %v", line, recordBytes, err)
			}
		})
	}
	for _, protocol := range lab.Protocols() {
		line := "perf run latency --warm-up 0s --partitions 1 --set acks=none --protocol " + protocol + ` --set topic_config=["max.message.bytes=4096"]`
		try(line, 5000)
		try(line+" --set batch_bytes=1000", 100)
	}
	for _, protocol := range []string{"kafka", "native"} {
		try("perf produce --topic small --acks none --protocol "+protocol, 5000)
		try("perf produce --topic orders --acks none --protocol "+protocol, 100)
	}
	runs.Wait()
}
