package securitytest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/queueadmin"
	"ringlog/group/redrive"
	"ringlog/group/share"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/record"
)

// guardedQueue is a queue and a topic of one name. alice may configure the queue and owns its dead-letter topic.
type guardedQueue struct {
	*fixture
	name, letters string
	alice         *kgo.Client
}

func (f *fixture) guardedQueue(name string) guardedQueue {
	q, admin := guardedQueue{fixture: f, name: name, letters: "dlq." + name}, kadm.NewClient(f.admin)
	must(admin.CreateTopic(f.ctx, 1, 1, nil, name))
	must(admin.CreateTopic(f.ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, q.letters))
	q.addACL(kadm.NewACLs().Allow("User:alice").Groups(name).Operations(kadm.OpAlterConfigs))
	q.addACL(kadm.NewACLs().Allow("User:alice").Topics(name, q.letters).Operations(kadm.OpAll))
	q.alice = f.client(f.sasl, f.as("alice"), kgo.ConsumeTopics(q.letters))
	return q
}

func (q guardedQueue) addACL(acl *kadm.ACLBuilder) {
	check(must(kadm.NewClient(q.admin).CreateACLs(q.ctx, acl.ResourcePatternType(kadm.ACLPatternLiteral)))[0].Err)
}

func (q guardedQueue) deny(op kadm.ACLOperation, topic string) {
	q.addACL(kadm.NewACLs().Deny("User:alice").Topics(topic).Operations(op))
}

func (q guardedQueue) set(client *kgo.Client, key *meta.ConfigKey, value string) error {
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: q.name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key.Name, Value: &value}},
	}}}
	return kerr.ErrorForCode(must(request.RequestWith(q.ctx, client)).Resources[0].ErrorCode)
}

func (q guardedQueue) subscribe() {
	var start kadm.Offsets
	start.AddOffset(q.name, 0, 0, -1)
	check(must(kadm.NewClient(q.admin).AlterShareGroupOffsets(q.ctx, q.name, start)).Error())
}

// letter rejects a record and returns what alice reads in the dead-letter topic.
func (q guardedQueue) letter() string {
	secret := []byte("secret")
	worker := q.client(q.sasl, q.as("admin"), kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name), kgo.FetchMaxWait(10*time.Millisecond))
	defer worker.Close()
	check(worker.ProduceSync(q.ctx, &kgo.Record{Topic: q.name, Key: secret, Value: secret, Headers: []kgo.RecordHeader{{Key: "h", Value: secret}}}).FirstErr())
	worker.PollFetches(q.ctx).Records()[0].Ack(kgo.AckReject)
	check(worker.FlushAcks(q.ctx))
	letter := q.alice.PollFetches(q.ctx).Records()[0]
	return fmt.Sprintf("%s %s %s", letter.Key, letter.Value, letter.Headers)
}

func TestDeadLettersRespectTheACLsOfTheirSource(t *testing.T) {
	t.Parallel()
	f := start(t, "group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50")
	for _, order := range []string{"name-copy-subscribe", "deny-name-copy-subscribe", "subscribe-copy-name-deny"} {
		q := f.guardedQueue(order)
		steps := map[string]func(){
			"name":      func() { check(q.set(q.alice, meta.ShareDeadLetterTopic, q.letters)) },
			"copy":      func() { check(q.set(q.alice, meta.ShareDeadLetterCopy, "true")) },
			"deny":      func() { q.deny(kadm.OpRead, q.name) },
			"subscribe": q.subscribe,
		}
		for step := range strings.SplitSeq(order, "-") {
			steps[step]()
		}
		denied, letter := strings.Contains(order, "deny"), q.letter()
		if strings.Contains(letter, "secret") == denied || strings.Contains(letter, "ringlog.dlq.omitted access") != denied {
			t.Errorf("%s: alice reads %s", order, letter)
		}
		if text := fmt.Sprint(must(queueadmin.Describe(f.ctx, f.admin, q.name)).Partitions); strings.Contains(text, "may not read") != denied || strings.Contains(text, "alice") {
			t.Errorf("%s: described as %s", order, text)
		}
		job := &redrive.Job{Group: q.name, DeadLetterTopic: q.letters, Execute: true, Patience: time.Minute}
		check(queueadmin.Redrive(f.ctx, f.client(f.sasl, f.as("admin"), kgo.FetchMaxWait(10*time.Millisecond)), job, ""))
		if job.Redriven != 1 || job.Unverified != 0 {
			t.Errorf("%s: re-drive: %+v", order, job)
		}
	}

	expect := func(what string, got, want error) {
		if !errors.Is(got, want) {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	q := f.guardedQueue("unreadable")
	q.subscribe()
	q.deny(kadm.OpRead, q.name)
	expect("naming a topic without copies", q.set(q.alice, meta.ShareDeadLetterTopic, q.letters), nil)
	expect("turning copies on", q.set(q.alice, meta.ShareDeadLetterCopy, " TRUE"), kerr.TopicAuthorizationFailed)
	check(q.set(f.admin, meta.ShareDeadLetterCopy, "true"))
	expect("another setting", q.set(q.alice, meta.ShareDeliveryLimit, "3"), nil)
	check(q.set(f.admin, meta.ShareDeadLetterTopic, "dlq.other"))
	expect("redirecting copies", q.set(q.alice, meta.ShareDeadLetterTopic, q.letters), kerr.TopicAuthorizationFailed)
	expect("turning copies off", q.set(q.alice, meta.ShareDeadLetterCopy, "false"), nil)

	q = f.guardedQueue("unwritable")
	check(q.set(f.admin, meta.ShareDeadLetterTopic, "dlq.other"))
	expect("copies into a foreign topic", q.set(q.alice, meta.ShareDeadLetterCopy, "true"), kerr.TopicAuthorizationFailed)
}

func TestLaterGrantDoesNotExposeCopies(t *testing.T) {
	t.Parallel()
	f := start(t, "group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50")
	first, second := f.guardedQueue("jobs"), f.guardedQueue("chained")
	second.name = first.letters
	for _, q := range []guardedQueue{first, second} {
		check(q.set(f.admin, meta.ShareDeadLetterTopic, q.letters))
		check(q.set(f.admin, meta.ShareDeadLetterCopy, "true"))
		if q.subscribe(); !strings.Contains(q.letter(), "secret") {
			t.Fatalf("%s has no copy", q.letters)
		}
	}
	f.addUser("bob")
	expectReads := func(want error) {
		for _, topic := range []string{first.letters, second.letters} {
			bob := f.client(f.sasl, f.as("bob"), kgo.ConsumeTopics(topic))
			if err := bob.PollFetches(f.ctx).Err(); !errors.Is(err, want) {
				t.Errorf("bob reads %s: %v, want %v", topic, err, want)
			}
			bob.Close()
		}
	}
	first.addACL(kadm.NewACLs().Allow("User:bob").Topics(first.letters, second.letters).Operations(kadm.OpRead))
	expectReads(kerr.TopicAuthorizationFailed)
	first.addACL(kadm.NewACLs().Allow("User:bob").Topics(first.name).Operations(kadm.OpRead))
	expectReads(nil)
}

func TestWritingLettersNeedsTheRightsThatARedriveUses(t *testing.T) {
	t.Parallel()
	f := start(t, "http-addr=127.0.0.1:0", "group.share.min.heartbeat.interval.ms=50", "group.share.heartbeat.interval.ms=50")
	q := f.guardedQueue("jobs")
	id := [16]byte(must(kadm.NewClient(f.admin).ListTopics(f.ctx, q.letters))[q.letters].ID)
	expectWrite := func(when string, want error, headers ...string) {
		alice := f.client(f.sasl, f.as("alice"), kgo.DisableIdempotentWrite())
		defer alice.Close()
		r := &kgo.Record{Topic: q.letters, Value: make([]byte, 1000)}
		var native []record.Header
		var pairs []string
		for i := 0; i < len(headers); i += 2 {
			pairs = append(pairs, `"`+headers[i]+`":"`+headers[i+1]+`"`)
			native = append(native, record.Header{Key: []byte(headers[i]), Value: []byte(headers[i+1])})
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
		}
		body := `[{"value":1,"headers":{` + strings.Join(pairs, ",") + `}}]`
		if got := f.post(f.server.FrontendAddr("HTTP").String()+"/v1/topics/"+q.letters+"/records", "application/json", body); (got == denied) != (want != nil) {
			t.Errorf("%s: over HTTP %v", when, got)
		}
		var b record.Builder
		b.Reset(record.BuilderOptions{})
		b.Append(time.Now().UnixMilli(), nil, nil, native...)
		request := &wire.Produce{Partition: wire.Partition{Topic: id}, Acks: -1, Batch: must(b.Build())}
		if h, _ := f.nativeCall(f.as("alice"), wire.KindProduce, request); (h.Code == wire.CodeDenied) != (want != nil) {
			t.Errorf("%s: native code %v", when, h.Code)
		}
		if err := alice.ProduceSync(f.ctx, r).FirstErr(); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", when, err, want)
		}
	}
	letter := []string{share.HeaderTopic, q.name, share.HeaderGroup, q.name, share.HeaderPartition, "0", share.HeaderOffset, "0"}
	q.subscribe()
	check(q.set(q.alice, meta.ShareDeadLetterTopic, q.letters))
	expectWrite("an ordinary record without Read on the queue", nil)
	expectWrite("without Read on the queue", kerr.TopicAuthorizationFailed, letter...)
	q.addACL(kadm.NewACLs().Allow("User:alice").Groups(q.name).Operations(kadm.OpRead))
	expectWrite("with all rights", nil, letter...)
	q.deny(kadm.OpWrite, "earlier")
	expectWrite("without Write on the path", kerr.TopicAuthorizationFailed, append(letter, share.HeaderPath, "earlier")...)
	q.deny(kadm.OpWrite, q.name)
	expectWrite("without Write on the source", kerr.TopicAuthorizationFailed, letter...)
	expectWrite("an ordinary record without Write on the source", nil, "error", "timeout")
}

// Each read follows its letter at once, so the background scan has seldom seen it.
func TestCopiedLettersFollowTheACLsOfTheirSource(t *testing.T) {
	t.Parallel()
	f := start(t, "http-addr=127.0.0.1:0")
	admin, web, alice := kadm.NewClient(f.admin), consoleClient(t, f.tls()), must(f.dial(f.sasl, f.as("alice")))
	must(admin.AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "errors.deadletterqueue.group.enable", Value: new("true")}}, name))
	queue, api := f.openQueue(), "https://"+f.server.FrontendAddr("HTTP").String()+"/v1"
	defer queue.Close()
	guardedQueue{fixture: f}.addACL(kadm.NewACLs().Allow("User:alice").Groups("readers").Operations(kadm.OpDescribe))
	check(admin.CommitAllOffsets(f.ctx, "readers", kadm.Offsets{name: {0: {Topic: name, LeaderEpoch: -1}}}))
	var offset int64
	byKafka := func(request kmsg.Request) (bool, bool) {
		text := responseText(alice, request)
		return strings.Contains(text, `"ErrorCode":29,`), strings.Contains(text, `":"AAAAAAAA`) // a base offset in base64
	}
	byHTTP := func(method, address, query string) (bool, bool) {
		status, text := f.console(web, "alice", method, address, query)
		if status/100 == 4 && status != 403 {
			t.Fatalf("%s: %d %s", address, status, text)
		}
		return status == 403, strings.Contains(text, "secret")
	}
	for source, read := range map[string]func() (denied, exposed bool){
		"fetch": func() (bool, bool) {
			return byKafka(f.requestWith(kmsg.Fetch, 4, fields{"FetchOffset": offset, "ReplicaID": -1}))
		},
		"share-fetch": func() (bool, bool) { return byKafka(f.openShareSession(10)) },
		"http": func() (bool, bool) {
			return byHTTP("GET", api+"/topics/"+name+"/partitions/0/records", fmt.Sprint("offset=", offset))
		},
		"http-queue": func() (bool, bool) { return byHTTP("POST", api+"/queues/"+name+"/topics/"+name+"/fetch", "") },
		"console": func() (bool, bool) {
			return byHTTP("GET", "https://"+f.server.AdminAddr().String()+"/v1/console/records", "topic="+name)
		},
		"native": func() (bool, bool) {
			_, body := f.nativeCall(f.as("alice"), wire.KindSubscribe, &wire.Subscribe{Credit: 1, Positions: []wire.Position{{Partition: queue.partition, Offset: offset}}})
			return strings.HasPrefix(string(body[max(len(body)-18, 0):]), "\x00\x1d"), strings.Contains(string(body), "secret")
		},
		"native-queue": func() (bool, bool) {
			got := queue.acquire().Deliveries
			return len(got) > 0 && got[0].Code == wire.CodeDenied, len(got) > 0 && len(got[0].Batches) > 0
		},
	} {
		letter := &kgo.Record{Topic: name, Value: []byte("secret")}
		for name, value := range map[string]string{"topic": source, "partition": "0", "offset": "0", "group": "g"} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: []byte(value)})
		}
		check(f.admin.ProduceSync(f.ctx, letter).FirstErr())
		for denied, exposed := false, false; !denied; check(f.ctx.Err()) {
			if denied, exposed = read(); exposed {
				t.Fatalf("%s: alice was not denied the copy", source)
			}
		}
		if denied, _ := byHTTP("GET", "https://"+f.server.AdminAddr().String()+"/v1/console/reset-offsets", "group=readers&to=end&topic="+name); denied {
			t.Error("the preview of an offset reset needs more than Describe")
		}
		guardedQueue{fixture: f}.addACL(kadm.NewACLs().Allow("User:alice").Topics(source).Operations(kadm.OpRead))
		var got []wire.Delivery
		for ; len(got) == 0; check(f.ctx.Err()) {
			got = queue.acquire().Deliveries
		}
		if locked := got[0].Locked; len(locked) != 1 || locked[0] != (wire.Locked{First: offset, Last: offset, Count: 1}) {
			t.Fatalf("%s: want the first delivery of offset %d: %+v", source, offset, locked)
		}
		queue.call(wire.KindAcknowledge, &wire.Acknowledge{Group: name, Records: []wire.Ack{{Partition: queue.partition, Offset: offset, Outcome: wire.Accept}}}, new(wire.Acknowledged))
		offset++
	}
}

func TestUntracedCopyNeedsReadOnEveryTopic(t *testing.T) {
	t.Parallel()
	f := start(t)
	q := f.guardedQueue("jobs")
	q.alice.Close()
	letter := &kgo.Record{Topic: q.letters, Value: []byte("secret")}
	for name, value := range map[string]string{share.HeaderTopic: "gone", share.HeaderPath: "gone", share.HeaderPartition: "0", share.HeaderOffset: "0", share.HeaderGroup: "g"} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	check(f.admin.ProduceSync(f.ctx, letter).FirstErr())
	expectRead := func(user, when string, want error) {
		reader := f.client(f.sasl, f.as(user), kgo.ConsumeTopics(q.letters))
		defer reader.Close()
		if err := reader.PollFetches(f.ctx).Err(); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", when, err, want)
		}
	}
	f.addUser("bob")
	q.addACL(kadm.NewACLs().Allow("User:alice").Topics("gone").Operations(kadm.OpRead))
	expectRead("alice", "with Read on the dead-letter topics", kerr.TopicAuthorizationFailed)
	q.addACL(kadm.NewACLs().Allow("User:alice", "User:bob").Topics("*").Operations(kadm.OpRead))
	expectRead("alice", "with Read on every topic", nil)
	q.deny(kadm.OpRead, "payroll")
	expectRead("alice", "with a later Deny", kerr.TopicAuthorizationFailed)
	prefix := kadm.NewACLs().Deny("User:bob").Topics("hr.").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed)
	check(must(kadm.NewClient(f.admin).CreateACLs(f.ctx, prefix))[0].Err)
	q.deny(kadm.OpWrite, "untraced:"+q.letters) // is no grant
	expectRead("bob", "with a denied prefix", kerr.TopicAuthorizationFailed)
	expectRead("admin", "as a super user", nil)
	q.addACL(kadm.NewACLs().Allow("User:alice").Topics("untraced:" + q.letters).Operations(kadm.OpRead))
	expectRead("alice", "with a grant on the untraced source", nil)
	expectRead("bob", "with a grant for another user", kerr.TopicAuthorizationFailed)
}
