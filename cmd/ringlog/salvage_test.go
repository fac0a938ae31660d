package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/salvageadmin"
	"ringlog/internal/adminwire"
	"ringlog/internal/auth/clientauth"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/salvage"
	"ringlog/test/kit/ringlogtest"
)

const asAlice = " -X user=alice -X pass=secret"
const plainLogin = "sasl.mechanism=PLAIN" // SCRAM would hash the password again for each connection

// salvageSite is a secure cluster whose salvage entries are written by the test.
type salvageSite struct {
	*testing.T
	*devcluster.Cluster
	auth   clientauth.Config
	client *kgo.Client
	millis int64
}

func (s *salvageSite) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *salvageSite) login(overrides ...string) clientauth.Config {
	auth, err := clientauth.Load(s.ClientConfig, overrides)
	s.check(err)
	return auth
}

func (s *salvageSite) connect(auth clientauth.Config) *kgo.Client {
	client, err := (&application{auth: auth, timeout: patience}).newKafkaClient(kgo.SeedBrokers(s.Nodes[0].Kafka))
	s.check(err)
	s.Cleanup(client.Close)
	return client
}

func (s *salvageSite) try(input, line string) (output, complaint string, code exitCode) {
	arguments := append(strings.Fields(line), "--brokers", s.Nodes[0].Kafka, "--command-config", s.ClientConfig, "-X", plainLogin, "--timeout", "1m")
	return script{}.execute(s.T, strings.NewReader(input), arguments...)
}

// expect runs a command that must end with a code and print some texts, and returns its standard output.
func (s *salvageSite) expect(line string, code exitCode, texts ...string) string {
	s.Helper()
	output, complaint, got := s.try("secret\n", line)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output+complaint, text) }) {
		s.Fatalf("%s: exit code %d, want %d and %q\n%.3000s%s", line, got, code, texts, output, complaint)
	}
	return output
}

// await repeats a command until it ends with a code: other brokers learn of a change a little later.
func (s *salvageSite) await(line string, code exitCode, text string) {
	s.Helper()
	s.check(devcluster.Await(s.Context(), line, func(context.Context) error {
		if output, complaint, got := s.try("", line); got != code || !strings.Contains(output+complaint, text) {
			return fmt.Errorf("exit code %d\n%.3000s%s", got, output, complaint)
		}
		return nil
	}))
}

func (s *salvageSite) records(line string) (records []jsonRecord) {
	s.Helper()
	for text := range strings.Lines(s.expect(line+" --json", exitOK)) {
		var r jsonRecord
		s.check(json.Unmarshal([]byte(text), &r))
		records = append(records, r)
	}
	return records
}

// expectValues checks the values that a command prints, separated by spaces.
func (s *salvageSite) expectValues(line, want string) {
	s.Helper()
	var values []string
	for _, r := range s.records(line) {
		values = append(values, *r.Value)
	}
	if got := strings.Join(values, " "); got != want {
		s.Fatalf("%s: got %q, want %q", line, got, want)
	}
}

func (s *salvageSite) list(arguments string) (l salvageadmin.Listing) {
	s.Helper()
	s.check(json.Unmarshal([]byte(s.expect("salvage list --json "+arguments, exitOK)), &l))
	return l
}

// lostLog builds the batches of an entry.
type lostLog struct {
	site    *salvageSite
	next    int64
	batches []record.Batch
}

func (l *lostLog) build(options record.BuilderOptions, fill func(*record.Builder)) *lostLog {
	var b record.Builder
	options.BaseOffset, options.LeaderEpoch = l.next, 7
	b.Reset(options)
	fill(&b)
	batch, err := b.Build()
	l.site.check(err)
	return &lostLog{l.site, batch.LastOffset() + 1, append(slices.Clone(l.batches), batch)}
}

func (l *lostLog) add(options record.BuilderOptions, values ...string) *lostLog {
	return l.build(options, func(b *record.Builder) {
		for _, value := range values {
			b.Append(l.site.millis, []byte("key"), []byte(value))
		}
	})
}

func (l *lostLog) plain(values ...string) *lostLog { return l.add(record.BuilderOptions{}, values...) }

func (l *lostLog) transactional(producer int64, values ...string) *lostLog {
	return l.add(record.BuilderOptions{Idempotent: true, Transactional: true, ProducerID: producer}, values...)
}

func (l *lostLog) end(producer int64, kind record.ControlType) *lostLog {
	return l.build(record.BuilderOptions{Idempotent: true, Transactional: true, Control: true, ProducerID: producer, BaseSequence: -1},
		func(b *record.Builder) { b.AppendEndTransaction(l.site.millis, kind, 1) })
}

// setAside stores an entry on a stopped node. With a limit below its size, an accepted entry is evicted at once.
func (l *lostLog) setAside(node int, request salvage.Request, limit int64) string {
	s := l.site
	store := salvage.NewStore(salvage.Options{
		Disks: func() []salvage.Disk {
			return []salvage.Disk{{Directory: filepath.Join(s.Nodes[node-1].DataDir, "logs")}}
		},
		Limits: func() salvage.Limits { return salvage.Limits{Bytes: limit, AgeMillis: math.MaxInt64} },
		Now:    func() int64 { return s.millis }, AgreedTime: func() (int64, bool) { return s.millis, true }, Logger: slog.New(slog.DiscardHandler),
	})
	log := &salvage.OpenLog{Read: func(_ context.Context, _ int64, visit func(record.Batch) error) error {
		for _, batch := range l.batches {
			if err := visit(batch); err != nil {
				return err
			}
		}
		return nil
	}}
	log.State.Start, log.State.Next = l.batches[0].BaseOffset(), l.next
	source, err := salvage.NewSource("", log)
	s.check(err)
	request.Log, request.Reason = meta.LogID(request.TopicID), salvage.ReasonDivergence
	request.Log[0] += byte(node)
	id, err := store.Add(s.Context(), 0, request, source)
	s.check(err)
	return id
}

func (s *salvageSite) findings() (kinds []string, healthy bool) {
	status, err := clusterstatus.Fetch(s.Context(), s.client, patience)
	s.check(err)
	for _, p := range status.Findings {
		if strings.Contains(string(p.Kind), "salvage") {
			kinds = append(kinds, string(p.Kind))
		}
	}
	return slices.Compact(kinds), status.Healthy
}

func (s *salvageSite) get(node int, user, path string) string {
	s.Helper()
	auth := s.auth
	request, err := http.NewRequest("GET", "http://"+s.Nodes[node-1].Admin+path, nil)
	s.check(err)
	if user != "" {
		auth = s.login("user="+user, "pass=secret")
	}
	response, err := auth.Do(request)
	s.check(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if s.check(err); response.StatusCode != http.StatusOK {
		s.Fatalf("%s: %s: %s", path, response.Status, text)
	}
	return string(text)
}

func TestSalvageCommands(t *testing.T) {
	t.Parallel()
	directory := ringlogtest.KeptOnFailure(t)
	cluster, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: directory, Nodes: 3, BasePort: ringlogtest.ClusterPorts(t), Secure: true,
		Settings: []string{"ringlog.journal.bytes=4MiB", "offsets.topic.num.partitions=1", "offsets.topic.replication.factor=2", "default.replication.factor=2",
			"transaction.state.log.num.partitions=1", "transaction.state.log.replication.factor=2", "transaction.state.log.min.isr=1", "min.insync.replicas=1",
			"listener.security.protocol.map=PEER:SSL,ADMIN:SASL_PLAINTEXT", "ringlog.audit.log.file=" + filepath.Join(directory, "audit")}})
	s := &salvageSite{T: t, Cluster: cluster, millis: time.Now().Add(-time.Minute).UnixMilli()}
	s.check(err)
	s.check(cluster.Start(t.Context()))
	t.Cleanup(cluster.Kill)
	s.auth = s.login()
	s.client = s.connect(s.auth)
	ids := s.loseRecords()

	for _, test := range []struct {
		name string
		run  func(*salvageSite, map[string]string)
	}{
		{"reporting", testSalvageReporting}, {"authorization", testSalvageAuthorization}, {"export", testSalvageExport}, {"replay", testSalvageReplay},
		{"resume", testSalvageResume}, {"missing broker", testSalvageMissingBroker},
	} {
		if !t.Run(test.name, func(t *testing.T) {
			site := *s
			site.T = t
			test.run(&site, ids)
		}) {
			return // each builds on the one before
		}
	}
}

// resentProducer is the idempotent producer that sends a lost batch again.
const resentProducer = 1 << 40

// abortAfterCommit writes a transaction of one record and aborts it. It returns the same log with a commit marker.
func (s *salvageSite) abortAfterCommit(topic string) *lostLog {
	client, err := (&application{auth: s.auth, timeout: patience}).newKafkaClient(kgo.SeedBrokers(s.Nodes[0].Kafka), kgo.TransactionalID(topic))
	s.check(err)
	defer client.Close()
	s.check(client.BeginTransaction())
	s.check(client.ProduceSync(s.Context(), &kgo.Record{Topic: topic, Key: []byte("key"), Value: []byte("committed")}).FirstErr())
	s.check(client.EndTransaction(s.Context(), kgo.TryAbort))
	log := (&lostLog{site: s}).transactional(1, "committed").end(1, record.ControlCommit)
	for _, batch := range log.batches {
		batch.SetLeaderEpoch(0)
	}
	return log
}

// loseRecords creates topics and their salvage, and returns the ids of some entries.
func (s *salvageSite) loseRecords() map[string]string {
	s.expect("topic create orders binary copy transactions guarded reused late evicted damaged resent unmarked --partitions 1", exitOK)
	s.expect("topic create compacted --partitions 1 --config cleanup.policy=compact", exitOK)
	s.expect("topic create large --partitions 1 --config max.message.bytes=100000", exitOK)
	s.expect("topic create dlq.jobs --partitions 1 --config errors.deadletterqueue.group.enable=true", exitOK)
	s.expect("user create alice --password-stdin", exitOK)
	s.expect("group reset readers --topic orders --to beginning --execute", exitOK)
	topics, err := kadm.NewClient(s.client).ListTopicsWithInternal(s.Context())
	s.check(err)
	of := func(topic string) salvage.Request {
		return salvage.Request{Topic: topic, TopicID: meta.TopicID(topics[topic].ID)}
	}
	kept := s.abortAfterCommit("unmarked")
	s.Kill()

	const unlimited = math.MaxInt64
	log, ids := &lostLog{site: s, next: 100}, map[string]string{}
	kept.setAside(2, of("unmarked"), unlimited)
	log.plain("a", "b").setAside(2, of("orders"), unlimited)
	ids["orders"] = log.plain("a", "b").plain("c", "c").setAside(3, of("orders"), unlimited)
	log.build(record.BuilderOptions{Codec: record.CodecZstd}, func(b *record.Builder) {
		b.Append(s.millis-5000, []byte{0xff, 0}, []byte{0xfe}, record.Header{Key: []byte{0xc3}, Value: []byte{0x80}}, record.Header{Key: []byte("null")}, record.Header{Key: []byte("null"), Value: []byte{}})
		b.Append(s.millis, nil, nil)
		b.Append(0, []byte{}, []byte{})
	}).setAside(2, of("binary"), unlimited)
	shorter := log.transactional(1, "committed").transactional(2, "aborted")
	shorter.setAside(2, of("transactions"), unlimited)
	shorter.end(2, record.ControlAbort).end(1, record.ControlCommit).transactional(3, "open").plain("plain").setAside(3, of("transactions"), unlimited)
	ids["guarded"] = log.plain("secret").setAside(1, of("guarded"), unlimited)
	log.plain("secret", "more").setAside(2, of("guarded"), unlimited)
	log.build(record.BuilderOptions{}, func(b *record.Builder) {
		var headers []record.Header
		for name, value := range map[string]string{"topic": "jobs", "partition": "0", "offset": "0", "group": "g"} {
			headers = append(headers, record.Header{Key: []byte("__dlq.errors." + name), Value: []byte(value)})
		}
		b.Append(s.millis, nil, []byte("secret"), headers...)
	}).setAside(2, of("dlq.jobs"), unlimited)
	ids["reused"] = log.plain("old").setAside(1, salvage.Request{Topic: "reused", TopicID: meta.TopicID{1}}, unlimited)
	log.plain("x").setAside(2, of("late"), unlimited)
	log.plain("x").plain("y").setAside(3, of("late"), unlimited)
	log.plain("old").setAside(2, of("compacted"), unlimited)
	log.add(record.BuilderOptions{Idempotent: true, ProducerID: resentProducer}, "resent").add(record.BuilderOptions{Idempotent: true, ProducerID: resentProducer, BaseSequence: 1}, "resent").setAside(2, of("resent"), unlimited)
	large := log
	for i := range 30 { // several pages, with a record that the topic rejects
		large = large.plain(fmt.Sprintf("%0*d", 40_000+i/29*100_000, i))
	}
	large.setAside(2, of("large"), unlimited)
	large.setAside(3, of("large"), unlimited)
	commit := kmsg.OffsetCommitKey{Version: 1, Group: "readers", Topic: "orders"}
	log.build(record.BuilderOptions{}, func(b *record.Builder) {
		b.Append(s.millis, commit.AppendTo(nil), (&kmsg.OffsetCommitValue{Version: 3, Offset: 42}).AppendTo(nil))
	}).setAside(2, of(meta.OffsetsTopic), unlimited)
	accepted := of("evicted")
	accepted.Accepted = true
	log.plain("gone").setAside(1, accepted, 1)
	log.plain("gone").setAside(2, accepted, unlimited)
	damaged := log.plain("before").plain("flipped").plain("after").setAside(2, of("damaged"), unlimited)
	files, _ := filepath.Glob(filepath.Join(s.Nodes[1].DataDir, "logs", "*"+damaged+"*", "*.log"))
	content, err := os.ReadFile(files[0])
	s.check(err)
	s.check(os.WriteFile(files[0], []byte(strings.Replace(string(content), "flipped", "flopped", 1)), 0o600))

	s.check(s.Start(s.Context()))
	s.await("cluster status", exitFailed, "set aside")
	s.check(s.AwaitInSync(s.Context()))
	s.client = s.connect(s.auth) // the kill has broken the connections of the first
	return ids
}

func testSalvageReporting(s *salvageSite, ids map[string]string) {
	if kinds, healthy := s.findings(); healthy || fmt.Sprint(kinds) != "[records-salvaged salvage-accepted salvage-evicted]" {
		s.Errorf("healthy %t with %v", healthy, kinds)
	}
	s.expect("salvage list orders", exitOK, ids["orders"], "orders-0", "100..103", "unresolved")
	s.expect("salvage list evicted", exitOK, "evicted (size)", "accepted")
	s.expect("salvage list ordres", exitNotFound, "did you mean: orders")
	s.expect("salvage drop --id 0123 --execute", exitNotFound)
	s.expect("salvage drop --execute", exitUsage)
	s.expect("salvage drop orders --all --execute", exitUsage)
	s.expect("salvage replay orders --to= --execute", exitUsage)
	s.expect("salvage drop --all", exitOK, "nothing was changed", ids["orders"])
	s.get(3, "", "/healthz")
	s.get(3, "", "/readyz")
	for path, want := range map[string]string{
		"/metrics": `ringlog_problems{kind="records-salvaged",severity="critical"} 1`, "/ui/salvage": ids["guarded"], "/ui/overview": `href="/ui/salvage"`,
	} {
		if text := s.get(3, "", path); !strings.Contains(text, want) {
			s.Errorf("%s lacks %s:\n%.5000s", path, want, text)
		}
	}
}

func testSalvageAuthorization(s *salvageSite, ids map[string]string) {
	guarded := ids["guarded"]
	entry := " --id " + guarded + asAlice
	grant := func(operation, resource string) {
		s.expect("acl create --allow-principal alice --operation "+operation+" "+resource, exitOK)
		s.awaitACLs()
	}
	if l := s.list(asAlice); len(l.Entries)+len(l.Evicted) > 0 {
		s.Errorf("without Describe: %+v", l)
	}
	grant("describe", "--topic guarded")
	grant("all", "--topic reused")
	if l := s.list(asAlice); len(l.Entries) != 2 || l.Entries[0].Topic != "guarded" || l.Entries[1].Topic != "guarded" {
		s.Errorf("with Describe: %+v", l)
	}
	if page := s.get(1, "alice", "/v1/console/salvage"); !strings.Contains(page, guarded) || strings.Contains(page, "orders") || strings.Contains(page, "reused") {
		s.Errorf("the console shows %s", page)
	}
	denied := "TOPIC_AUTHORIZATION_FAILED"
	s.expect("salvage export"+entry, exitRefused, denied)
	grant("read", "--topic guarded")
	s.expectValues("salvage export"+entry, "secret")
	s.expect("salvage replay"+entry, exitRefused, denied)
	s.expect("salvage replay --to reused --execute"+entry, exitRefused, denied)
	grant("read", "--topic dlq.jobs")
	if output, _, code := s.try("", "salvage export dlq.jobs"+asAlice); code == exitOK || strings.Contains(output, "secret") {
		s.Errorf("without Read on the source of a letter: %s", output)
	}
	s.await("salvage export dlq.jobs"+asAlice, exitRefused, denied)
	s.expect("salvage drop dlq.jobs --execute", exitOK)

	// These requests bypass the command's own listing and checks.
	alice := s.connect(s.login("user=alice", "pass=secret"))
	for _, q := range []struct {
		request adminwire.SalvageRequest
		change  bool
		want    *kerr.Error
	}{
		{adminwire.SalvageRequest{Op: adminwire.SalvageMarkReplayed, ID: guarded}, true, kerr.TopicAuthorizationFailed},
		{adminwire.SalvageRequest{Op: adminwire.SalvageRead, ID: ids["reused"]}, false, kerr.ClusterAuthorizationFailed},
		{adminwire.SalvageRequest{Op: adminwire.SalvageDrop, ID: ids["reused"]}, true, kerr.ClusterAuthorizationFailed},
		{adminwire.SalvageRequest{Op: adminwire.SalvageDrop, ID: guarded}, false, kerr.InvalidRequest},
		{adminwire.SalvageRequest{Op: "burn", ID: guarded}, false, kerr.InvalidRequest},
	} {
		if got := s.sendRaw(alice, q.request, q.change); got.ErrorCode != q.want.Code {
			s.Errorf("%+v: got %+v, want %v", q.request, got, q.want)
		}
	}

	grant("write", "--topic guarded")
	s.expect("salvage replay --to copy"+entry, exitRefused, denied)
	s.expect("salvage replay --execute"+entry, exitOK)
	s.expect("salvage list"+entry, exitOK, "unconfirmed")
	if kinds, _ := s.findings(); !slices.Contains(kinds, "salvage-unconfirmed") {
		s.Errorf("after a replay by a user who may not drop: %v", kinds)
	}
	s.expect("salvage drop --execute"+entry, exitRefused, denied)
	s.expect("quota set --user alice consumer_byte_rate=10", exitOK)
	s.await("quota list", exitOK, "alice")
	s.sendRaw(alice, adminwire.SalvageRequest{Op: adminwire.SalvageRead, ID: guarded}, false)
	if strings.Contains(s.get(1, "", "/metrics"), "ringlog_security_throttles_total 0\n") {
		s.Error("a read was not charged")
	}
	s.expect("quota set --user alice consumer_byte_rate=1GB", exitOK)
	grant("delete", "--topic guarded")
	s.expect("salvage replay guarded --execute"+asAlice, exitOK, guarded)
	s.expect("salvage list"+entry, exitOK, "replayed")
	s.expect("salvage drop --execute"+entry, exitOK, "dropped")
	s.check(devcluster.Await(s.Context(), "the audit entries", func(context.Context) error {
		log, err := os.ReadFile(filepath.Join(filepath.Dir(s.Nodes[0].Log), "audit"))
		for _, want := range []string{"drop salvage entry " + guarded, "mark-replayed salvage entry " + guarded, `"denied"`} {
			if !strings.Contains(string(log), want) {
				return fmt.Errorf("the log lacks %q", want)
			}
		}
		return err
	}))

	s.expect("acl delete --topic guarded --operation delete", exitOK)
	grant("alter", "--cluster")
	s.expect("salvage drop guarded --execute"+asAlice, exitOK, "dropped")
	s.expect("salvage replay reused --execute"+asAlice, exitNotFound, "--to")
	s.expect("salvage replay reused --to reused --execute"+asAlice, exitOK)
	s.expectValues("consume reused --until end", "old")
}

func (s *salvageSite) sendRaw(client *kgo.Client, q adminwire.SalvageRequest, change bool) (r adminwire.SalvageResponse) {
	body, err := json.Marshal(q)
	s.check(err)
	var tags kmsg.Tags
	if tags.Set(adminwire.SalvageTag, body); change {
		response, err := (&kmsg.DeleteRecordsRequest{UnknownTags: tags}).RequestWith(s.Context(), client.Broker(1))
		s.check(err)
		tags = response.UnknownTags
	} else {
		response, err := (&kmsg.DescribeProducersRequest{UnknownTags: tags}).RequestWith(s.Context(), client.Broker(1))
		s.check(err)
		tags = response.UnknownTags
	}
	tags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.SalvageTag {
			s.check(json.Unmarshal(value, &r))
		}
	})
	return r
}

// awaitACLs waits until all brokers have equally many ACLs.
func (s *salvageSite) awaitACLs() {
	s.check(devcluster.Await(s.Context(), "the ACLs", func(ctx context.Context) error {
		counts := map[int]bool{}
		for id := range len(s.Nodes) {
			all := &kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
			response, err := all.RequestWith(ctx, s.client.Broker(id+1))
			if err != nil {
				return err
			}
			count := 0
			for _, resource := range response.Resources {
				count += len(resource.ACLs)
			}
			counts[count] = true
		}
		if len(counts) > 1 {
			return fmt.Errorf("the brokers have %v", counts)
		}
		return nil
	}))
}

func testSalvageExport(s *salvageSite, _ map[string]string) {
	s.expectValues("salvage export orders", "a b c c")
	s.expectValues("salvage export transactions", "committed open plain")
	s.expect("salvage export transactions --include-aborted", exitOK, `"value":"aborted","says":"aborted transaction"`, `"value":"open","says":"open transaction"`)
	s.expect("salvage export "+meta.OffsetsTopic, exitOK, `group \"readers\", topic \"orders\", partition 0: offset 42`)
	s.expect("salvage export damaged", exitDamaged, "before", "after", "101..101")
	s.expect("salvage export evicted", exitNotFound, `"gone"`, "were evicted")

	exported := s.expect("salvage export binary", exitOK,
		`"key_base64":"/wA=","headers":[{"name":"`+"\ufffd"+`","name_base64":"ww==","value":null,"value_base64":"gA=="},{"name":"null","value":null},{"name":"null","value":""}],"value":null,"value_base64":"/g=="}`,
		`"timestamp":"1970-01-01T00:00:00Z","key":"","value":""}`)
	if _, complaint, code := s.try(exported, "produce copy --input json"); code != exitOK {
		s.Fatal(complaint)
	}
	s.expect("salvage replay binary --execute", exitOK)
	content := func(line string, replayed bool) string {
		records := s.records(line)
		for i := range records {
			r := &records[i]
			if r.Topic, r.Offset = "", nil; replayed {
				r.Headers = r.Headers[:len(r.Headers)-1]
			}
		}
		text, _ := json.Marshal(records)
		return string(text)
	}
	want := content("salvage export binary", false)
	for topic, replayed := range map[string]bool{"copy": false, "binary": true} {
		if got := content("consume --until end "+topic, replayed); got != want {
			s.Errorf("%s has\n%s\nwant\n%s", topic, got, want)
		}
	}
}

func testSalvageReplay(s *salvageSite, ids map[string]string) {
	s.expect("salvage replay orders --json", exitOK, `"produced": 4`, `"duplicates": 2`, `"executed": false`)
	s.expectValues("consume orders --until end", "")
	s.expect("salvage replay orders --execute", exitOK)
	s.expect("salvage replay orders --execute", exitOK, "no salvage entries")
	s.expect("salvage replay --execute --json --id "+ids["orders"], exitOK, `"duplicates": 4`)
	s.expectValues("consume orders --until end", "a b c c")
	s.expect("salvage replay --execute --allow-duplicates --id "+ids["orders"], exitOK)
	s.expectValues("consume orders --until end", "a b c c a b c c")

	s.expect("salvage replay transactions --execute", exitFailed, "--open-transactions", "ringlog txn hanging")
	s.expectValues("consume transactions --until end", "committed plain")
	s.expect("salvage list transactions", exitOK, "unresolved")
	s.expect("salvage replay transactions --execute --open-transactions replay", exitOK)
	s.expectValues("consume transactions --until end", "committed plain open")

	s.expect("salvage replay unmarked --execute --json", exitOK, `"produced": 1`)

	s.expect("salvage replay compacted --execute", exitRefused, "--allow-overwrite")
	s.expect("salvage replay compacted --to copy", exitOK)
	s.expect("salvage replay compacted --allow-overwrite", exitOK, "overwrite newer values")
	s.expect("salvage replay evicted", exitNotFound, "loss was accepted", "were evicted")
	s.expect("salvage replay --execute "+meta.OffsetsTopic, exitRefused, "ringlog group reset")
	s.expect("salvage replay orders --execute --id "+ids["orders"]+" --to "+meta.OffsetsTopic, exitRefused)
	s.expect("salvage replay damaged --execute", exitDamaged)
	s.expectValues("consume damaged --until end", "before after")
	s.expect("salvage list damaged", exitOK, "unresolved")

	batch := (&lostLog{site: s}).add(record.BuilderOptions{Idempotent: true, ProducerID: resentProducer}, "resent").batches[0]
	topics, err := kadm.NewClient(s.client).ListTopics(s.Context(), "resent")
	s.check(err)
	resend := &kmsg.ProduceRequest{TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{Topic: "resent", TopicID: topics["resent"].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
	response, err := resend.RequestWith(s.Context(), s.client.Broker(int(topics["resent"].Partitions[0].Leader)))
	s.check(err)
	s.check(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	s.expect("salvage replay resent --execute --json", exitOK, `"produced": 1`, `"duplicates": 1`)
}

func testSalvageResume(s *salvageSite, _ map[string]string) {
	output := s.expect("salvage replay large --execute --json", exitRefused, `"produced": 29`, "max.message.bytes")
	if strings.Count(output, `"duplicates": 0`) != 2 {
		s.Errorf("the replay went on after the rejection, and counted what the topic lacks as present:\n%s", output)
	}
	if l := s.list("large"); l.Entries[0].Replayed || l.Entries[1].Replayed {
		s.Fatalf("marked although a record was rejected: %+v", l)
	}
	s.expect("topic alter large --set max.message.bytes=200000", exitOK)
	s.await("salvage replay large --execute", exitOK, "replayed")
	records := s.records("consume large --until end")
	for i, r := range records {
		if len(records) != 30 || !strings.HasSuffix(*r.Value, fmt.Sprintf("0%d", i)) {
			s.Fatalf("record %d of %d is out of place", i, len(records))
		}
	}
}

func testSalvageMissingBroker(s *salvageSite, _ map[string]string) {
	s.check(s.Nodes[2].Stop())
	s.expect("salvage list --json", exitUnreachable, `"broker": 3`, "entries may be missing from broker 3")
	s.expect("salvage export late", exitUnreachable, `"x"`, "broker 3")
	s.expect("salvage replay late --execute", exitUnreachable, "replayed", "broker 3")
	s.expect("salvage drop late --execute", exitUnreachable, "dropped", "broker 3")
	s.check(s.Nodes[2].Start(s.Context()))
	s.await("cluster decommission 3", exitFailed, "ringlog salvage list")
	s.await("salvage replay late --execute", exitOK, "")
	s.expectValues("consume late --until end", "x y")

	s.expect("salvage replay compacted --execute --allow-overwrite", exitOK)
	s.expect("salvage drop damaged --execute "+meta.OffsetsTopic, exitOK)
	s.await("cluster status", exitOK, "")
	if kinds, _ := s.findings(); fmt.Sprint(kinds) != "[salvage-accepted salvage-evicted]" {
		s.Errorf("after the replays: %v", kinds)
	}
	s.expect("salvage drop --all --execute", exitOK)
	if kinds, _ := s.findings(); len(kinds)+len(s.list("").Entries) > 0 {
		s.Errorf("after the drop: %v", kinds)
	}
	s.expect("cluster decommission 3", exitOK)
}
