package securitytest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/broker/mirror"
	"ringlog/extension"
	"ringlog/frontend/security"
	"ringlog/meta"
)

const (
	defaultPartitions = 50
	burstSeconds      = 11
)

// changes has a broker with all frontends.
type changes struct {
	*fixture
	serial int
}

func startChanges(t *testing.T, settings ...string) *changes {
	return &changes{fixture: startWith(t, []extension.Frontend{plugged}, append(settings, "http-addr=127.0.0.1:0", fmt.Sprint("num.partitions=", defaultPartitions))...)}
}

// on returns c for a subtest.
func (c *changes) on(t *testing.T) *changes {
	c.TB = t
	return c
}

// newTopic returns an unused name, and creates the topic unless partitions is 0.
func (c *changes) newTopic(partitions int) string {
	c.serial++
	topic := fmt.Sprintf("t%04d", c.serial)
	if partitions > 0 {
		check(c.server.Log().CreateTopic(c.ctx, topic, extension.TopicConfig{Partitions: int32(partitions), Configs: map[string]string{"max.message.bytes": "1000"}}))
	}
	return topic
}

func (c *changes) partitions(topic string) int {
	partitions, _ := c.server.Log().Partitions(c.ctx, topic)
	return len(partitions)
}

func (c *changes) awaitTopic(topic string) {
	check(devcluster.Await(c.ctx, topic, func(ctx context.Context) error {
		_, err := c.server.Log().Partitions(ctx, topic)
		return err
	}))
}

// limit gives alice a quota without debt, whose burst covers that many partitions.
func (c *changes) limit(partitions float64) {
	c.serial++ // each value has a bucket of its own
	c.setQuota("user", "alice", security.MutationRate, partitions/burstSeconds+float64(c.serial)*1e-9)
}

// allow replaces the ACLs of alice with operations on all topics, and on the cluster unless that is 0.
func (c *changes) allow(onCluster meta.Operation, onTopics ...meta.Operation) {
	admin := kadm.NewClient(c.admin)
	if c.grant(nil); onCluster != 0 {
		c.grant(rights{meta.ACLCluster: onCluster})
	}
	for _, op := range onTopics {
		must(admin.CreateACLs(c.ctx, kadm.NewACLs().Allow("User:alice").Topics("*").Operations(kadm.ACLOperation(op)).ResourcePatternType(kadm.ACLPatternLiteral)))
	}
}

// audited counts the entries of alice with an event and a detail.
func (c *changes) audited(event string, op meta.Operation, topic string) (count int) {
	for line := range strings.Lines(string(must(os.ReadFile(c.path("audit"))))) {
		if strings.Contains(line, fmt.Sprintf(`"event":%q,"principal":"User:alice"`, event)) && strings.Contains(line, fmt.Sprintf(`"detail":"%s Topic:%s"`, op, topic)) {
			count++
		}
	}
	return count
}

// changeRow is a change to a topic that has before partitions. A topic without a name is a new one.
type changeRow struct {
	change
	before int
	want   verdict
	after  int
}

// eachFrontend makes the change on every frontend that has it, checks the result and calls also.
func (c *changes) eachFrontend(row changeRow, prepare func(), also func(frontend, topic string)) {
	c.Helper()
	for _, frontend := range frontendsOf[row.op] {
		request := row.change
		if request.topic == "" {
			request.topic = c.newTopic(row.before)
		}
		prepare()
		got := changeDrivers[frontend](c.fixture, request)
		if row.op == opUse && got == missing && (frontend == "kafka" && row.want != denied || frontend != "native" && row.want == denied) {
			got = row.want // Metadata never reports the outcome, and the gateway reports a denied creation as a missing topic
		}
		if row.want == accepted && row.after > 0 && got == accepted {
			c.awaitTopic(request.topic)
		}
		if after := c.partitions(request.topic); got != row.want || after != row.after {
			c.Errorf("%s, %+v: %s with %d partitions, want %s with %d", frontend, request, got, after, row.want, row.after)
		}
		also(frontend, request.topic)
	}
}

var frontendsOf = map[changeOp][]string{
	opCreate: {"kafka", "native", "http", "console", "plugged"}, opUse: {"kafka", "native", "http", "plugged"},
	opGrow: {"kafka", "console"}, opConfigure: {"kafka", "console"}, opDelete: {"kafka", "native", "console"},
	opProduce: {"kafka", "http", "console", "plugged"},
}

// costs checks the exact charge of a change: it is made with a burst just above that, and with one just below.
func (c *changes) costs(row changeRow, partitions int) {
	c.Helper()
	throttles := c.metric("throttles")
	for _, covered := range []float64{float64(partitions) + 0.5, float64(partitions) - 0.5} {
		if covered < 0 {
			continue
		}
		c.eachFrontend(row, func() { c.limit(covered) }, func(frontend, _ string) {
			before := throttles
			throttles = c.metric("throttles")
			if inDebt := throttles > before; inDebt != (covered < float64(partitions)) {
				c.Errorf("%s, %+v: in debt is %t with a burst of %v partitions, want a charge of %d", frontend, row.change, inDebt, covered, partitions)
			}
		})
	}
}

func TestFrontendsAgreeOnChanges(t *testing.T) {
	t.Parallel()
	c := startChanges(t)
	locked := startChanges(t, "delete.topic.enable=false", "auto.create.topics.enable=false", "allow.everyone.if.no.acl.found=true")
	check(kadm.NewClient(c.admin).CommitAllOffsets(c.ctx, name, kadm.Offsets{name: {0: {Topic: name}}}))
	defer func() { c.TB, locked.TB = t, t }()
	t.Run("ACLs", func(t *testing.T) { c.on(t).testACLs() })
	c.allow(0, meta.OpAll)
	t.Run("charges", func(t *testing.T) { c.on(t).testCharges() })
	t.Run("over the quota", func(t *testing.T) { c.on(t).testOverQuota() })
	t.Run("several topics in one request", func(t *testing.T) { c.on(t).testBatches() })
	t.Run("disabled", func(t *testing.T) {
		locked.on(t).costs(changeRow{change{op: opDelete}, 2, rejected, 2}, 0)
		locked.costs(changeRow{change{op: opUse}, 0, missing, 0}, 0)
	})
	t.Run("mirror", func(t *testing.T) { c.on(t).testMirror(locked) })
	t.Run("produce", func(t *testing.T) { c.on(t).testProduce() })
}

func (c *changes) testACLs() {
	all := []meta.Operation{meta.OpRead, meta.OpWrite, meta.OpCreate, meta.OpDelete, meta.OpAlter, meta.OpAlterConfigs}
	for _, r := range []struct {
		changeRow
		needs meta.Operation
	}{
		{changeRow{change{op: opCreate, count: 1}, 0, accepted, 1}, meta.OpCreate},
		{changeRow{change{op: opUse}, 0, accepted, defaultPartitions}, meta.OpCreate},
		{changeRow{change{op: opGrow, count: 2}, 1, accepted, 2}, meta.OpAlter},
		{changeRow{change{op: opConfigure}, 1, accepted, 1}, meta.OpAlterConfigs},
		{changeRow{change{op: opDelete}, 1, accepted, 0}, meta.OpDelete},
		{changeRow{change{op: opProduce}, 1, accepted, 1}, meta.OpWrite},
	} {
		c.allow(meta.OpAlter, slices.DeleteFunc(slices.Clone(all), func(op meta.Operation) bool { return op == r.needs })...)
		c.costs(changeRow{r.change, r.before, denied, r.before}, 0)
		if r.before > 0 { // a denial does not reveal whether the topic exists
			c.costs(changeRow{r.change, 0, denied, 0}, 0)
		}
		granted := []meta.Operation{r.needs}
		if r.op == opUse {
			granted = append(granted, meta.OpWrite)
		}
		c.allow(0, granted...)
		c.limit(1e9)
		c.eachFrontend(r.changeRow, func() {}, func(frontend, topic string) {
			if got := c.audited("authorized", r.needs, topic); got != 1 && (r.op != opProduce || frontend == "console") {
				c.Errorf("%s, %s: %d audit entries, want 1", frontend, r.op, got)
			}
		})
	}
	c.allow(meta.OpCreate)
	c.eachFrontend(changeRow{change{op: opCreate, count: 1}, 0, accepted, 1}, func() {}, func(string, string) {})

	// Repeating a topic by name and id must not tell a client without rights that they belong together.
	c.allow(0)
	text := c.kafkaAsAlice(&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: c.topicID}, {Topic: new(name)}}})
	if strings.Count(text, `"ErrorCode":29`) != 2 || strings.Count(text, name) != 1 {
		c.Errorf("a denied deletion by id and by name: %s", text)
	}
	if text := c.kafkaAsAlice(createRequest(7, 1, "twice", "twice")); !strings.Contains(text, `"ErrorCode":29`) {
		c.Errorf("a denied creation that repeats a name: %s", text)
	}
}

func (c *changes) testCharges() {
	c.costs(changeRow{change{op: opCreate}, 0, accepted, defaultPartitions}, defaultPartitions)
	c.costs(changeRow{change{op: opUse}, 0, accepted, defaultPartitions}, defaultPartitions)
	c.costs(changeRow{change{op: opCreate, count: 2}, 0, accepted, 2}, 2)
	c.costs(changeRow{change{op: opGrow, count: 5}, 2, accepted, 5}, 3)
	c.costs(changeRow{change{op: opDelete}, 2, accepted, 0}, 2)
	for _, free := range []changeRow{
		{change{op: opConfigure}, 1, accepted, 1},
		{change{op: opCreate}, 1, rejected, 1},
		{change{opCreate, "no:name", 2}, 0, rejected, 0},
		{change{op: opGrow, count: 2}, 2, rejected, 2},
		{change{op: opGrow, count: 2}, 0, missing, 0},
		{change{op: opDelete}, 0, missing, 0},
		{change{opCreate, "__transaction_state", 2}, 0, rejected, 0},
		{change{opGrow, meta.OffsetsTopic, 5}, 1, rejected, 1},
		{change{opDelete, meta.OffsetsTopic, 0}, 1, rejected, 1},
		{change{opProduce, meta.OffsetsTopic, 0}, 1, rejected, 1},
	} {
		c.costs(free, 0)
	}
}

func (c *changes) testOverQuota() {
	for _, op := range []changeOp{opCreate, opUse} {
		for _, frontend := range frontendsOf[op] {
			c.limit(burstSeconds) // a rate of 1
			var requests sync.WaitGroup
			var topics []string
			for range 6 {
				topic := c.newTopic(0)
				topics = append(topics, topic)
				requests.Go(func() { changeDrivers[frontend](c.fixture, change{op: op, topic: topic}) })
			}
			requests.Wait()
			created := 0
			check(devcluster.Await(c.ctx, "a topic", func(context.Context) error {
				if created = len(slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return c.partitions(topic) == 0 })); created == 0 {
					return errors.New("none exists yet")
				}
				return nil
			}))
			if created != 1 {
				c.Errorf("%s, %s: %d of six concurrent topics were created, want 1", frontend, op, created)
			}
		}
	}

	// Writers that race to create one topic pay for it once.
	c.limit(defaultPartitions + 0.5)
	topic, before := c.newTopic(0), c.metric("throttles")
	var writers sync.WaitGroup
	for _, frontend := range []string{"kafka", "kafka", "native", "native", "native", "http", "http", "plugged", "plugged"} {
		writers.Go(func() { changeDrivers[frontend](c.fixture, change{op: opUse, topic: topic}) })
	}
	if writers.Wait(); c.metric("throttles") != before {
		c.Error("one topic was charged several times")
	}

	// A producer gives up on a topic that stays unknown, so it must be told to wait for the quota.
	c.limit(1e-3)
	c.changeByHTTP(change{opCreate, c.newTopic(0), 1})
	producer := c.client(c.sasl, c.as("alice"), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
	produced, before := make(chan error, 1), c.metric("throttles")
	producer.Produce(c.ctx, &kgo.Record{Topic: c.newTopic(0)}, func(_ *kgo.Record, err error) { produced <- err })
	check(devcluster.Await(c.ctx, "the producer's retries", func(context.Context) error {
		if producer.ForceMetadataRefresh(); len(produced) == 0 && c.metric("throttles") < before+6 { // it accepts four unknown topics
			return errors.New("too few")
		}
		return nil
	}))
	c.limit(1e9)
	if err := <-produced; err != nil {
		c.Errorf("a producer whose topic waited for the quota: %v", err)
	}
	if text := c.kafkaAsAlice(&kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{{Topic: new(c.newTopic(0))}}}); !strings.Contains(text, `"ErrorCode":5`) {
		c.Errorf("librdkafka would give up on a topic that has waited for the quota: %s", text)
	}

	c.limit(1e-3)
	c.changeByHTTP(change{opCreate, c.newTopic(0), 1})
	for _, row := range []changeRow{
		{change{op: opCreate, count: 1}, 0, throttled, 0}, {change{op: opUse}, 0, throttled, 0}, {change{op: opGrow, count: 2}, 1, throttled, 1},
		{change{op: opDelete}, 1, throttled, 1}, {change{op: opConfigure}, 1, accepted, 1},
	} {
		c.eachFrontend(row, func() {}, func(string, string) {})
	}
	topic = c.newTopic(1)
	got := c.postToConsole("alter-topic", "topic="+topic+"&partitions=2&config=max.message.bytes=5000")
	if got != throttled || c.changeByConsole(change{opProduce, topic, 2000}) != rejected {
		c.Errorf("a throttled increase with a setting is %s, and must not change the setting", got)
	}
}

func (c *changes) testBatches() {
	for _, row := range []struct {
		version      int16
		validateOnly bool
		created      int
		rejected     int
	}{{7, false, 1, 2}, {5, false, 3, 0}, {7, true, 0, 0}} {
		c.limit(burstSeconds)
		topics := []string{c.newTopic(0), c.newTopic(0), c.newTopic(0)}
		request := createRequest(row.version, 0, topics...)
		request.ValidateOnly = row.validateOnly
		text := c.kafkaAsAlice(request)
		created := len(slices.DeleteFunc(topics, func(topic string) bool { return c.partitions(topic) == 0 }))
		if created != row.created || strings.Count(text, `"ErrorCode":89`) != row.rejected || strings.Contains(text, `"ThrottleMillis":0`) != row.validateOnly {
			c.Errorf("%+v: %d topics were created: %.300s", row, created, text)
		}
	}
}

func (c *changes) testMirror(source *changes) {
	check(source.server.Log().CreateTopic(c.ctx, "copied", extension.TopicConfig{Partitions: 1}))
	if response := must(mirror.Send(c.ctx, c.admin, mirror.Request{Op: mirror.OpCreate, Name: "east", Source: []string{source.open}, TopicPattern: new("copied")})); response.Error != "" {
		c.Fatal(response.Error)
	}
	c.awaitTopic("copied")
	c.costs(changeRow{change{opProduce, "copied", 0}, 1, rejected, 1}, 0)
	c.costs(changeRow{change{opGrow, "copied", 3}, 1, rejected, 1}, 0)
	forms := map[string]string{"alter-topic": "topic=copied&partitions=3", "produce": "topic=copied&value=1"}
	for page, want := range map[string]int{"alter-topic": http.StatusBadRequest, "produce": http.StatusConflict} {
		if status, text := c.console(consoleClient(c.fixture, c.tls()), "alice", "POST", "https://"+c.server.AdminAddr().String()+"/v1/console/"+page, forms[page]); status != want {
			c.Errorf("%s on a mirror's copy: %d %s, want %d", page, status, text, want)
		}
	}
}

func (c *changes) testProduce() {
	c.costs(changeRow{change{op: opProduce, count: 900}, 1, accepted, 1}, 0)
	c.costs(changeRow{change{op: opProduce, count: 1000}, 1, rejected, 1}, 0)
	topic := c.newTopic(0)
	if got := c.changeByConsole(change{op: opProduce, topic: topic}); got != missing || c.partitions(topic) != 0 {
		c.Errorf("the console's produce to a missing topic is %s", got)
	}
	for i, frontend := range []string{"http", "console", "plugged"} { // the others are muted instead
		c.setQuota("user", "alice", security.ProduceRate, float64(i+1))
		write := change{op: opProduce, topic: c.newTopic(1), count: 900}
		if first, second := changeDrivers[frontend](c.fixture, write), changeDrivers[frontend](c.fixture, write); first != accepted || second != throttled {
			c.Errorf("%s under producer_byte_rate: %s, then %s", frontend, first, second)
		}
	}
}
