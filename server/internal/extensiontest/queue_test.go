package extensiontest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/extension"
	"ringlog/group/queuetag"
)

const queue = "POST /v1/queues/workers/topics/jobs/"

type job struct {
	Receipt, Value string
	Count          int `json:"delivery_count"`
	Error          struct{ Code string }
}

type jobList struct{ Jobs, Unreadable []job }

func (f *fixture) jobs(status, request, body string, headers ...string) (list jobList) {
	f.Helper()
	response, _ := f.call(queue+request, body, headers...)
	text, ok := strings.CutPrefix(response, status)
	if !ok {
		f.Fatalf("%s %s: got %.400s, want %s", request, body, response, status)
	}
	check(json.Unmarshal([]byte(text), &list))
	return list
}

func (f *fixture) fetchJobs(count int, headers ...string) jobList {
	f.Helper()
	return f.jobs("200", fmt.Sprint("fetch?max_wait_ms=200000&max_records=", count), "", headers...)
}

const accept = `,"outcome":"accept"`

// receipts returns a body in which each job has the same further fields.
func receipts(fields string, jobs ...job) string {
	var entries []string
	for _, j := range jobs {
		entries = append(entries, fmt.Sprintf(`{"receipt":%q%s}`, j.Receipt, fields))
	}
	return `{"jobs":[` + strings.Join(entries, ",") + "]}"
}

func (f *fixture) configureQueue(client *kgo.Client, settings ...string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers"}
	for _, setting := range append(settings, "ringlog.share.retry.backoff.ms=0") {
		name, value, _ := strings.Cut(setting, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	check(kerr.ErrorForCode(must(request.RequestWith(f.ctx, client)).Resources[0].ErrorCode))
}

func TestHTTPQueueOutcomes(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.expect("201", "POST /v1/topics", `{"name":"dlq.jobs","configs":{"errors.deadletterqueue.group.enable":true}}`)
	f.configureQueue(f.kafka(), "errors.deadletterqueue.topic.name=dlq.jobs")
	f.store("jobs", kgo.ZstdCompression(), kgo.StringRecord("a"), kgo.SliceRecord(make([]byte, 5<<20)), kgo.StringRecord("b"), kgo.StringRecord("c"))
	list := f.fetchJobs(3)
	if len(list.Jobs) != 2 || list.Jobs[0].Value+list.Jobs[1].Value != "ab" || len(list.Unreadable) != 1 || list.Unreadable[0].Error.Code != "too_large" {
		t.Fatalf("fetched %+v", list)
	}
	a, b, invalid := list.Jobs[0], list.Jobs[1], failure(400, "invalid")
	for _, body := range []string{"{}", receipts("", a), receipts(accept+`,"delay_ms":5`, a), receipts(accept, a, job{Receipt: "1-0-X"}), receipts(accept, a, job{})} {
		f.expect(invalid, queue+"acknowledge", body)
	}
	f.expect(invalid, queue+"fetch", `{"max_records":2}`)
	f.expect(invalid, queue+"fetch?max_records=1001", "")
	f.expect(failure(413, "too_large"), queue+"renew", `{"jobs":[`+strings.Repeat("{},", 1000)+"{}]}")
	f.expect(invalid, "POST /v1/queues/workers/topics/dlq.jobs/fetch", "")
	f.expect(failure(409, "conflict"), "POST /v1/queues/others/topics/jobs/acknowledge", receipts(accept, a))
	f.store("other", kgo.NoCompression(), kgo.StringRecord("x"))
	for path, cause := range map[string]string{"wrokers/topics/jobs": `from queue \"workers\", not from \"wrokers\"`, "workers/topics/other": "from another topic"} {
		for route, body := range map[string]string{"/acknowledge": receipts(accept, a), "/renew": receipts("", a)} {
			if response, _ := f.call("POST /v1/queues/"+path+route, body); !strings.Contains(response, cause) {
				t.Errorf("%s%s: %s", path, route, response)
			}
		}
	}
	f.jobs("200", "renew", receipts("", a, b))
	f.jobs("200", "acknowledge", receipts(`,"outcome":"reject","reason":"too big"`, list.Unreadable...))
	f.jobs("200", "acknowledge", receipts(`,"outcome":"release","delay_ms":3600000`, a))
	f.jobs("200", "acknowledge", receipts(`,"outcome":"release"`, b))
	again := f.fetchJobs(9).Jobs
	if len(again) != 2 || again[0].Value != "b" || again[0].Count != 2 || again[1].Count != 1 {
		t.Fatalf("after the releases: %+v", again)
	}
	if results := f.jobs("409", "acknowledge", receipts(accept, b, again[0], again[1])).Jobs; results[0].Error.Code != "conflict" || results[1].Error.Code+results[2].Error.Code != "" {
		t.Errorf("an old receipt and two current ones: %+v", results)
	}
	f.expect(`200 {"jobs":[],"unreadable":[]}`, queue+"fetch?max_wait_ms=20", "{}")
	if letters, _ := f.call("GET /v1/topics/dlq.jobs/partitions/0/records?max_wait_ms=200000", ""); !strings.Contains(letters, "too big") {
		t.Errorf("dead letters: %s", letters)
	}
	check(f.log.Commit(f.ctx, "consumers", "jobs", extension.Position{}))
	f.expect(failure(409, "conflict"), "POST /v1/queues/consumers/topics/jobs/fetch", "")
	if response, _ := f.call("POST /v1/queues/consumers/topics/jobs/fetch", ""); !strings.Contains(response, "is not a share group") || strings.Contains(response, "no group") {
		t.Errorf("a consumer group as a queue: %s", response)
	}
}

func TestHTTPWorkerStartsAQueueAtTheBeginning(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.store("jobs", kgo.NoCompression(), kgo.StringRecord("a"))
	if jobs := f.fetchJobs(1).Jobs; len(jobs) != 1 || jobs[0].Value != "a" {
		t.Errorf("fetched %+v", jobs)
	}
}

func TestAbandonedHTTPFetchFreesItsJobAndSession(t *testing.T) {
	t.Parallel()
	f := start(t, "group.share.min.record.lock.duration.ms=100|group.share.max.share.sessions=2")
	f.configureQueue(f.kafka(), "share.record.lock.duration.ms=100")
	f.store("jobs", kgo.NoCompression(), kgo.StringRecord("a"))
	abandoned := f.fetchJobs(1).Jobs
	f.configureQueue(f.kafka(), "share.record.lock.duration.ms=60000")
	await(f.ctx, func() bool {
		response, _ := f.call(queue+"fetch", "")
		return strings.Contains(response, `"delivery_count":2,"lock_ms":60000`)
	})
	f.jobs("409", "renew", receipts("", abandoned...))
	f.expect(failure(503, "unavailable")+`,"message":"1 fetches`, queue+"fetch", "")
}

func TestHTTPWorkersLeaveAllPartitionsToKafkaWorkers(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	check(f.log.CreateTopic(f.ctx, "jobs", extension.TopicConfig{Partitions: 4}))
	f.jobs("200", "fetch", "")
	join := kmsg.ShareGroupHeartbeatRequest{GroupID: "workers", MemberID: "m", SubscribedTopicNames: []string{"jobs"}}
	if got := must(join.RequestWith(f.ctx, f.kafka())).Assignment.TopicPartitions; len(got[0].Partitions) != 4 {
		t.Errorf("assigned %+v", got)
	}
}

func TestHTTPQueueNeedsReadOnGroupAndTopic(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+withACLs+"super.users=User:admin")
	admin, alice := f.admin(), basic("alice", password)
	f.configureQueue(f.kafka(kgo.SASL(scram.Auth{User: "admin", Pass: password}.AsSha256Mechanism())))
	check(must(admin.AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
	large := extension.Record{Value: make([]byte, 1000)}
	must(f.log.Append(f.ctx, "jobs", 0, large))
	topic, group := kadm.NewACLs().Topics("jobs"), kadm.NewACLs().Groups("workers")
	for _, op := range []kadm.ACLOperation{kadm.OpDescribe, kadm.OpRead} {
		for _, acl := range []*kadm.ACLBuilder{topic, group} {
			must(admin.CreateACLs(f.ctx, acl.Allow("User:alice").AllowHosts("*").Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)))
		}
	}
	f.jobs("200", "acknowledge", receipts(accept, f.fetchJobs(1, alice).Jobs...), alice)
	var waiting sync.WaitGroup
	waiting.Go(func() { f.expect(failure(403, "denied"), queue+"fetch?max_wait_ms=200000", "", alice) })
	f.jobs("200", "fetch?max_wait_ms=30", "", alice) // usually lets the other fetch begin its wait
	must(admin.DeleteACLs(f.ctx, group))
	must(f.log.Append(f.ctx, "jobs", 0, large, large))
	waiting.Wait()
	must(admin.CreateACLs(f.ctx, group))

	setQuota(f.ctx, admin, "alice", "consumer_byte_rate", 1)
	held := f.fetchJobs(1, alice).Jobs
	f.jobs("429", "fetch", "", alice)
	for _, acl := range []*kadm.ACLBuilder{topic, group} {
		must(admin.DeleteACLs(f.ctx, acl))
		for route, body := range map[string]string{"fetch": "", "renew": receipts("", held...), "acknowledge": receipts(accept, held...)} {
			f.jobs("401", route, body)
			f.jobs("403", route, body, alice)
		}
		must(admin.CreateACLs(f.ctx, acl))
	}
	if response, _ := f.call(queue+"acknowledge", receipts(accept, held...), basic("admin", password)); !strings.Contains(response, `"conflict"`) || !strings.Contains(response, "another user") {
		t.Errorf("the receipt of another user: %s", response)
	}
	f.jobs("200", "acknowledge", receipts(accept, held...), alice)
}

func TestWatchTellsNothingOfAnUnreadableTopic(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+withACLs+"super.users=User:admin")
	admin := f.admin()
	login := func(user string) *kgo.Client {
		return f.kafka(kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	check(must(admin.AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
	must(admin.CreateACLs(f.ctx, kadm.NewACLs().Groups("workers").Allow("User:alice").AllowHosts("*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)))
	topic := must(admin.CreateTopic(f.ctx, 1, 1, nil, "jobs")).ID
	f.jobs("200", "fetch", "", basic("admin", password)) // creates the queue
	watch := func(user string, epoch int32) (quiet bool, err error) {
		request := &kmsg.ShareFetchRequest{GroupID: new("workers"), MemberID: &user, ShareSessionEpoch: epoch, MaxWaitMillis: 1}
		queuetag.Set(&request.UnknownTags, queuetag.Watch{Partitions: []queuetag.PartitionID{{Topic: topic}}})
		response := must(request.RequestWith(f.ctx, login(user).SeedBrokers()[0]))
		watched, _ := queuetag.Get[queuetag.Watched](&response.UnknownTags)
		return watched.Quiet, kerr.ErrorForCode(response.ErrorCode)
	}
	for user, mayRead := range map[string]bool{"admin": true, "alice": false} {
		if quiet, err := watch(user, 0); quiet != mayRead || err != nil {
			t.Errorf("%s learns that there are no jobs: %t, %v", user, quiet, err)
		}
	}
	if _, err := watch("admin", -1); err != kerr.InvalidRequest {
		t.Errorf("a watch that closes its session: %v", err)
	}
}

// testQueueOnAnyNode sends each request to another node, for a topic with several leaders.
func testQueueOnAnyNode(t *testing.T, c *cluster) {
	login, turn := basic("admin", password), 0
	c.expect("201", "POST /v1/topics", `{"name":"jobs","partitions":3,"replication_factor":3}`, login)
	c.configureQueue(c.kafkaClient("admin"))
	c.createTopic("after-jobs")
	defer func(url string) { c.url = url }(c.url)
	next := func() *fixture {
		turn++
		c.url = "http://" + c.nodes[turn%len(c.nodes)].http
		return c.fixture
	}
	for p := range 3 {
		c.expect("200", fmt.Sprintf("POST /v1/topics/jobs/partitions/%d/records", p), fmt.Sprintf(`[{"value":"%da"},{"value":"%[1]db"},{"value":"%[1]dc"}]`, p), login)
	}
	var held []job
	values := map[string]bool{}
	for len(held) < 9 {
		for _, j := range next().fetchJobs(2, login).Jobs {
			held, values[j.Value] = append(held, j), true
		}
		next().jobs("200", "renew", receipts("", held...), login)
	}
	next().jobs("200", "acknowledge", receipts(accept, held...), login)
	next().jobs("409", "acknowledge", receipts(accept, held...), login)
	if rest := next().jobs("200", "fetch", "", login).Jobs; len(values) != 9 || len(rest) > 0 {
		t.Errorf("got %v and then %v", values, rest)
	}
}

func TestHTTPPostponementUsesNoAttempt(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.configureQueue(f.kafka())
	f.store("jobs", kgo.NoCompression(), kgo.StringRecord("a"), kgo.StringRecord("b"))
	f.jobs("200", "acknowledge", receipts(`,"outcome":"postpone","delay_ms":3600000`, f.fetchJobs(1).Jobs...))
	for range 12 {
		jobs := f.fetchJobs(2).Jobs
		if len(jobs) != 1 || jobs[0].Value != "b" || jobs[0].Count != 1 {
			t.Fatalf("fetched %+v", jobs)
		}
		f.jobs("200", "acknowledge", receipts(`,"outcome":"postpone"`, jobs...))
	}
}

func TestJobThatIsPostponedWithoutADelayStarvesNoOther(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.store("jobs", kgo.NoCompression(), kgo.StringRecord("a"), kgo.StringRecord("b"))
	for range 20 {
		jobs := f.fetchJobs(1).Jobs
		if jobs[0].Value == "b" {
			return
		}
		f.jobs("200", "acknowledge", receipts(`,"outcome":"postpone"`, jobs...))
	}
	t.Error("the second job is never delivered")
}

func TestJobsThatAFrontendHasNotSeenKeepTheirAttempts(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.store("jobs", kgo.NoCompression(), kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	broken := errors.New("the connection is broken")
	request := extension.JobRequest{Group: "workers", Topic: "jobs", JobsMax: 3, Wait: time.Minute}
	if err := f.log.FetchJobs(f.ctx, request, func(extension.Job) error { return broken }); err != broken {
		t.Fatal(err)
	}
	if jobs := f.fetchJobs(3).Jobs; len(jobs) != 2 || jobs[0].Value != "b" || jobs[0].Count+jobs[1].Count != 2 {
		t.Errorf("fetched %+v", jobs)
	}
}

func TestUnreadableHTTPJobDiesWithAReason(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.expect("201", "POST /v1/topics", `{"name":"dlq.jobs","configs":{"errors.deadletterqueue.group.enable":true}}`)
	f.configureQueue(f.kafka(), "errors.deadletterqueue.topic.name=dlq.jobs", "share.delivery.count.limit=2")
	f.store("jobs", kgo.ZstdCompression(), kgo.SliceRecord(make([]byte, 5<<20)))
	for range 2 {
		f.jobs("200", "acknowledge", receipts(`,"outcome":"release"`, f.fetchJobs(1).Unreadable...))
	}
	if letters, _ := f.call("GET /v1/topics/dlq.jobs/partitions/0/records?max_wait_ms=200000", ""); !strings.Contains(letters, "cannot read the job") {
		t.Errorf("dead letters: %s", letters)
	}
}
