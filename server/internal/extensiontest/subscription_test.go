package extensiontest

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
	"ringlog/server/servertest"
)

func values(texts ...string) (records []extension.Record) {
	for _, text := range texts {
		records = append(records, extension.Record{Value: []byte(text)})
	}
	return records
}

func TestTailOfATrimmedOffsetFailsBeforeItStreams(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	must(f.log.Append(f.ctx, "t", 0, values("lost", "kept")...))
	must(f.log.Trim(f.ctx, "t", 0, 1))
	f.expect(failure(416, "out_of_range"), tailRoute+"?offset=0", "")
}

func commitOf(cursor string) string {
	return fmt.Sprintf(`{"offsets":[{"partition":0,"cursor":%q}]}`, cursor)
}

func TestHTTPReadsNoticeARecreatedTopic(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	must(f.log.Append(f.ctx, "t", 0, values("old", "old")...))
	response, _ := f.call(consume, "")
	var page struct {
		Cursor string `json:"next_cursor"`
	}
	check(json.Unmarshal([]byte(strings.TrimPrefix(response, "200 ")), &page))
	next := "?cursor=" + page.Cursor
	f.expect(`200 {"records":[]`, consume+next, "")
	for _, query := range []string{"?cursor=", "?cursor=2:x", "?cursor=2:.1", "?cursor=latest:x.1", "?cursor=-3", next + "&offset=2"} {
		f.expect(failure(400, "invalid"), consume+query, "")
	}
	type tail struct{ query, firstID, lastID string }
	tails := map[tail]*http.Response{{next, page.Cursor, "earliest"}: nil, {"", "1", "-1"}: nil}
	for want := range tails {
		tails[want] = f.open(tailRoute+want.query, nil)
		defer tails[want].Body.Close()
	}

	check(f.log.DeleteTopic(f.ctx, "t"))
	must(f.log.Append(f.ctx, "t", 0, values("a", "b", "c")...))
	f.expect(failure(416, "out_of_range"), consume+next, "")
	f.expect(failure(416, "out_of_range"), tailRoute+next, "")
	f.expect(failure(416, "out_of_range"), "POST /v1/groups/g/topics/t/offsets", commitOf(page.Cursor))
	// A browser reconnects with the last id, and must then get the new topic from its start.
	for want, response := range tails {
		events := string(must(io.ReadAll(response.Body)))
		if !strings.HasPrefix(events, "id: "+want.firstID+"\n\n") || !strings.HasSuffix(events, "\nid: "+want.lastID+"\n\n") {
			t.Errorf("the tail sent %q", events)
		}
		f.firstEventID(tailRoute+want.query, "a", "Last-Event-ID: "+want.lastID)
	}
}

const tailRoute = "GET /v1/topics/t/partitions/0/tail"

// firstEventID checks the value of the first event of a tail.
func (f *fixture) firstEventID(route, want string, headers ...string) string {
	f.Helper()
	tail := f.open(route, nil, headers...)
	defer tail.Body.Close()
	events, _ := bufio.NewReader(tail.Body).ReadString('}')
	before, data, _ := strings.Cut(events, "\ndata: ")
	if !strings.Contains(data, `"value":"`+want+`"`) {
		f.Fatalf("got %q, want the value %s", events, want)
	}
	return before[strings.LastIndex(before, "id: ")+len("id: "):]
}

func TestEventIDsAreCursors(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	must(f.log.Append(f.ctx, "t", 0, values("a", "b")...))
	const route = tailRoute + "?cursor=earliest"
	id := f.firstEventID(route, "a")
	f.firstEventID(route, "b", "Last-Event-ID: "+id)
	f.expect(`200 {"offsets":[{"partition":0,"offset":1}]}`, "POST /v1/groups/g/topics/t/offsets", commitOf(id))
	f.expect(failure(400, "invalid"), route, "", "Last-Event-ID: 0:x")
	f.expect(failure(416, "out_of_range"), route, "", "Last-Event-ID: "+id+"0") // an epoch that the log lacks
	check(f.log.DeleteTopic(f.ctx, "t"))
	must(f.log.Append(f.ctx, "t", 0, values("c", "d")...))
	f.expect(failure(416, "out_of_range"), route, "", "Last-Event-ID: "+id)

	// A bare offset is checked only against the ends of the log.
	f.firstEventID(tailRoute, "d", "Last-Event-ID: 0")
	f.expect(failure(416, "out_of_range"), tailRoute, "", "Last-Event-ID: 2")
}

// followAll streams the records of all topics as lines.
var followAll = extension.Frontend{Name: "ALL", Addr: "127.0.0.1:0", HTTP: func(w http.ResponseWriter, r *http.Request, s extension.Session) {
	check(s.Login(r.Context(), extension.Credentials{User: "alice", Password: password}))
	sub := must(s.Follow(r.Context(), extension.Selection{Match: func(string) bool { return true }, FromEarliest: true}))
	for record, err := range sub.Records(r.Context()) {
		fmt.Fprintln(w, record.Topic+"="+string(record.Value), err == nil)
		w.(http.Flusher).Flush()
	}
}}

func TestPatternCoversOnlyReadableTopics(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+withACLs+"super.users=User:admin", followAll)
	admin := f.admin()
	check(must(admin.AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
	read := func(topic string) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics(topic).Allow("User:alice").AllowHosts("*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	}
	put := func(topic, value string) { must(f.log.Append(f.ctx, topic, 0, values(value)...)) }
	put("a", "1")
	put("b", "2")
	must(admin.CreateACLs(f.ctx, read("b")))
	f.url = "http://" + f.server.FrontendAddr("ALL").String()
	stream := f.open("GET /", nil).Body
	defer stream.Close()
	expect := func(want string) {
		t.Helper()
		var got, ok string
		if must(fmt.Fscanln(stream, &got, &ok)); got != want || ok != "true" {
			t.Fatalf("got %s %s, want %s", got, ok, want)
		}
	}
	expect("b=2")
	put("later", "secret")
	put("b", "3")
	expect("b=3")
	must(admin.CreateACLs(f.ctx, read("a")))
	expect("a=1")
	must(admin.DeleteACLs(f.ctx, read("b")))
	put("b", "secret")
	put("a", "4")
	expect("a=4")
	put("a", "5")
	expect("a=5")
	must(admin.CreateACLs(f.ctx, read("b")))
	expect("b=secret") // it neither repeats nor skips a record
}

// first returns the next record of a subscription.
func first(ctx context.Context, sub extension.Subscription) (extension.Delivery, error) {
	next, stop := iter.Pull2(sub.Records(ctx))
	defer stop()
	r, err, _ := next()
	return r, err
}

func TestReadersNoticeAnUncleanElectionButNoCleanOne(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3})
	configs := map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 2, Configs: configs}))
	replicas := must(cluster.Server(1).Log().Partitions(ctx, "t"))[0]
	stale := int(replicas.Leader)
	leader := int(replicas.Replicas[0]+replicas.Replicas[1]) - stale
	log := cluster.Server(6 - leader - stale).Log()
	await(ctx, func() bool { partitions, _ := log.Partitions(ctx, "t"); return len(partitions) > 0 })
	put := func(texts ...string) {
		await(ctx, func() bool { _, err := log.Append(ctx, "t", 0, values(texts...)...); return err == nil })
	}
	expect := func(sub extension.Subscription, want string) {
		t.Helper()
		if r, err := first(ctx, sub); string(r.Value) != want {
			t.Fatalf("got %q, %v; want %q", r.Value, err, want)
		}
	}
	put("kept")
	sub := must(log.Follow(ctx, extension.Selection{Topics: []string{"t"}, FromEarliest: true}))
	expect(sub, "kept")
	cluster.Stop(stale)
	put("lost")
	expect(sub, "lost")
	cursor := sub.Cursors()[0]
	atLatest := must(log.Follow(ctx, extension.Selection{Topics: []string{"t"}}))

	readOn := func(offset int64) error { // without a lineage
		return log.Read(ctx, extension.ReadRequest{Topic: "t", Offset: offset}, func(extension.Page) error { return nil })
	}
	check(readOn(1))

	cluster.Crash(leader)
	cluster.Restart(stale)
	await(ctx, func() bool { return int(must(log.Partitions(ctx, "t"))[0].Leader) == stale })
	put("new", "newer", "newest")
	errs := map[string]error{"Commit": log.Commit(ctx, "g", "t", extension.Position{Offset: cursor.Offset})}
	_, errs["Trim"] = log.Trim(ctx, "t", 0, cursor.Offset)
	errs["CommitCursors"] = log.CommitCursors(ctx, "g", cursor)
	errs["Read without a lineage"] = readOn(cursor.Offset)
	errs["Read"] = log.Read(ctx, extension.ReadRequest{Topic: "t", Offset: cursor.Offset, Lineage: cursor.Lineage}, func(extension.Page) error { return nil })
	_, errs["Await"] = log.Await(ctx, patience, cursor)
	_, errs["a subscription"] = first(ctx, sub)
	_, errs["a subscription without a record"] = first(ctx, atLatest)
	for name, err := range errs {
		if failure, _ := errors.AsType[*extension.Error](err); !errors.Is(err, extension.ErrOutOfRange) || failure.Resume == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	expect(sub, "kept")
	expect(sub, "new") // not "lost", which the node may still have cached
}

func TestSubscribersOfAnotherNodeShareItsFetches(t *testing.T) {
	t.Parallel()
	const subscribers, count = 50, 20
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Settings: map[string]string{"admin-addr": "127.0.0.1:0"}})
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 1}))
	id := int(must(cluster.Server(1).Log().Partitions(ctx, "t"))[0].Leader)
	leader, log := &fixture{TB: t, server: cluster.Server(id), http: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}, cluster.Server(id%3+1).Log()
	offsets := make(chan int64, subscribers)
	for range subscribers {
		sub := must(log.Follow(ctx, extension.Selection{Topics: []string{"t"}, FromEarliest: true}))
		go func() {
			for r, err := range sub.Records(ctx) {
				if err == nil {
					offsets <- r.Offset
				}
			}
		}()
	}
	for i := range int64(count) {
		must(leader.server.Log().Append(ctx, "t", 0, values("x")...))
		for range subscribers {
			if got := <-offsets; got != i {
				t.Fatalf("got offset %d, want %d", got, i)
			}
		}
	}
	var fetches float64
	await(ctx, func() bool { fetches = leader.metric(`topic_fetches_total{topic="t"}`); return fetches >= count })
	// Subscribers that start late resolve Earliest again.
	if fetches > count+subscribers {
		t.Errorf("%d records for %d subscribers took %v fetches", count, subscribers, fetches)
	}
}

func TestSubscriptionsHideTransactionsUnlessAsked(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{}))
	subs := map[string]extension.Subscription{
		"bd":   must(f.log.Follow(f.ctx, extension.Selection{Topics: []string{"t"}})),
		"abcd": must(f.log.Follow(f.ctx, extension.Selection{Topics: []string{"t"}, Uncommitted: true})),
	}
	producer := f.kafka(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for _, letter := range "abcd" {
		check(producer.BeginTransaction())
		check(producer.ProduceSync(f.ctx, kgo.StringRecord(strings.Repeat(string(letter), 100_000))).FirstErr())
		check(producer.EndTransaction(f.ctx, letter == 'b' || letter == 'd'))
	}
	for want, sub := range subs {
		got := ""
		for !strings.HasSuffix(got, "d") {
			got += string(must(first(f.ctx, sub)).Value[:1])
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestQuotaAndLoginApplyToEachSubscriber(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+"sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER|sasl.oauthbearer.allowed.algorithms=none|sasl.oauthbearer.clock.skew.seconds=0")
	bearer := func(user string, lifetime time.Duration) string {
		claims := fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(lifetime).Unix())
		return "Authorization: Bearer e30." + base64.RawURLEncoding.EncodeToString(claims) + "."
	}
	const tail = "GET /v1/topics/t/partitions/0/tail"
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{}))
	setQuota(f.ctx, f.admin(), "limited", "consumer_byte_rate", 1)
	limited, expiring := f.open(tail, nil, bearer("limited", time.Hour)), f.open(tail, nil, bearer("expiring", 10*time.Second))
	defer limited.Body.Close()
	defer expiring.Body.Close()
	must(f.log.Append(f.ctx, "t", 0, values(strings.Repeat("x", 10_000), "second")...))
	throttled := bufio.NewReader(limited.Body)
	must(throttled.ReadString('}'))
	f.expect(failure(429, "throttled"), tail, "", bearer("limited", time.Hour))
	if events := string(must(io.ReadAll(expiring.Body))); !strings.Contains(events, "second") || !strings.Contains(events, `"unauthenticated"`) {
		t.Errorf("a tail whose login expired ends with %q", events[max(len(events)-200, 0):])
	}
	check(f.server.Shutdown(f.ctx))
	if events := string(must(io.ReadAll(throttled))); strings.Contains(events, `"throttled"`) || !strings.Contains(events, `"unavailable"`) {
		t.Errorf("a tail over its quota ends with %q", events[max(len(events)-200, 0):])
	}
}

func TestReaderWithoutALineagePassesElectionsAndTrims(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3})
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 3}))
	leader := int(must(cluster.Server(1).Log().Partitions(ctx, "t"))[0].Leader)
	log := cluster.Server(leader%3 + 1).Log()
	await(ctx, func() bool { partitions, _ := log.Partitions(ctx, "t"); return len(partitions) > 0 })
	var next int64
	putAndRead := func() {
		t.Helper()
		want := must(log.Append(ctx, "t", 0, values("x")...))[0].Offset + 1
		err := log.Read(ctx, extension.ReadRequest{Topic: "t", Offset: next}, func(page extension.Page) error { next = page.Next; return nil })
		if err != nil || next != want {
			t.Fatalf("the read ends at %d, want %d: %v", next, want, err)
		}
	}
	putAndRead()
	cluster.Stop(leader)
	must(log.Append(ctx, "t", 0, values("x")...))
	check(log.Commit(ctx, "g", "t", extension.Position{Offset: next}))
	must(log.Trim(ctx, "t", 0, next)) // no record of the reader's epoch is left
	trimmed := next
	putAndRead()
	must(log.Trim(ctx, "t", 0, next))
	check(log.Commit(ctx, "late", "t", extension.Position{Offset: trimmed}))
}

func TestPatternStartsWhileAPartitionIsOffline(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3})
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 3, ReplicationFactor: 1}))
	partitions := must(cluster.Server(1).Log().Partitions(ctx, "t"))
	down, log := int(partitions[0].Leader), cluster.Server(int(partitions[1].Leader)).Log()
	await(ctx, func() bool { partitions, _ := log.Partitions(ctx, "t"); return len(partitions) > 0 })
	must(log.Append(ctx, "t", 0, values("before")...))
	cluster.Stop(down)

	selection := extension.Selection{Match: func(string) bool { return true }}
	sub := must(log.Follow(ctx, selection))
	must(log.Append(ctx, "t", 1, values("healthy")...))
	if r, err := first(ctx, sub); string(r.Value) != "healthy" {
		t.Fatalf("got %q, %v", r.Value, err)
	}
	selection.Cursors = sub.Cursors()
	subs := map[string]extension.Subscription{"running": sub, "resumed during the outage": must(log.Follow(ctx, selection))}

	cluster.Restart(down)
	must(log.Append(ctx, "t", 0, values("after", "later")...))
	subs["resumed afterwards"] = must(log.Follow(ctx, selection))
	for name, sub := range subs {
		for _, want := range []string{"after", "later"} {
			if r, err := first(ctx, sub); string(r.Value) != want {
				t.Errorf("%s: got %q, %v; want %q", name, r.Value, err, want)
			}
		}
	}
}

func TestFollowDuringAnOutageStartsBeforeAnOpenTransaction(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cluster := servertest.Start(t, servertest.Options{Nodes: 3, Settings: map[string]string{"transaction.state.log.num.partitions": "1"}})
	check(cluster.Server(1).Log().CreateTopic(ctx, "t", extension.TopicConfig{Partitions: 1, ReplicationFactor: 1}))
	down := int(must(cluster.Server(1).Log().Partitions(ctx, "t"))[0].Leader)
	log := cluster.Server(down%3 + 1).Log()
	await(ctx, func() bool { partitions, _ := log.Partitions(ctx, "t"); return len(partitions) > 0 })
	producer := must(kgo.NewClient(kgo.SeedBrokers(cluster.KafkaAddrs()...), kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.TransactionTimeout(patience)))
	defer producer.Close()
	for _, value := range []string{"before", "open"} {
		check(producer.EndTransaction(ctx, kgo.TryCommit))
		check(producer.BeginTransaction())
		check(producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}
	cluster.Stop(down)
	committed := must(log.Follow(ctx, extension.Selection{Topics: []string{"t"}}))
	uncommitted := must(log.Follow(ctx, extension.Selection{Topics: []string{"t"}, Uncommitted: true}))

	cluster.Restart(down)
	check(producer.EndTransaction(ctx, kgo.TryCommit))
	must(log.Append(ctx, "t", 0, values("after")...))
	_, _, err := log.Offsets(ctx, "t", 0) // waits for the marker
	check(err)
	for want, sub := range map[string]extension.Subscription{"open": committed, "after": uncommitted} {
		if r, err := first(ctx, sub); string(r.Value) != want {
			t.Errorf("got %q, %v; want %q", r.Value, err, want)
		}
	}
}
