package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/lag"
	"ringlog/test/kit/testenv"
)

// logLines are the lines that a broker has logged. A test waits for them.
type logLines struct {
	testing.TB
	mu    sync.Mutex
	lines []string
	more  chan struct{} // closed with the next line
}

func newLogLines(t testing.TB) *logLines { return &logLines{TB: t, more: make(chan struct{})} }

// Write implements io.Writer for a handler, which writes whole lines.
func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	close(l.more)
	l.more = make(chan struct{})
	return len(line), nil
}

// having returns the lines with all of these parts, and what is closed when there is another line.
func (l *logLines) having(parts ...string) (found []string, more <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
lines:
	for _, line := range l.lines {
		for _, part := range parts {
			if !strings.Contains(line, part) {
				continue lines
			}
		}
		found = append(found, line)
	}
	return found, l.more
}

// await waits for a line with all of these parts.
func (l *logLines) await(parts ...string) string {
	l.Helper()
	ctx, cancel := context.WithTimeout(l.Context(), patience)
	defer cancel()
	for {
		found, more := l.having(parts...)
		if len(found) > 0 {
			return found[0]
		}
		select {
		case <-more:
		case <-ctx.Done():
			all, _ := l.having("group=")
			l.Fatalf("no line has %q; of groups there are:\n%s", parts, strings.Join(all, ""))
		}
	}
}

// lagDrill is a broker whose clock the test moves, and a topic.
type lagDrill struct {
	testing.TB
	server *Server
	config Config
	lines  *logLines
	clock  atomic.Int64 // Unix milliseconds, or 0 for the real time
	client *kgo.Client
	admin  *kadm.Client
}

func newLagDrill(t *testing.T, retention time.Duration) *lagDrill {
	d := &lagDrill{TB: t, config: testConfig(t, t.TempDir()), lines: newLogLines(t)}
	d.config.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(d.lines, t.Output()), nil))
	d.config.LagInterval = 20 * time.Millisecond
	d.config.Broker = map[string]string{"log.retention.check.interval.ms": "50", "group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": testenv.Volume("2", "50")}
	d.config.nowMillis = func() int64 { return cmp.Or(d.clock.Load(), time.Now().UnixMilli()) }
	d.start(t)
	d.awaitCoordinators()
	d.clock.Store(time.Now().UnixMilli())
	if _, err := d.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": kadm.StringPtr(fmt.Sprint(retention.Milliseconds()))}, "orders"); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d *lagDrill) start(t *testing.T) {
	d.server = start(t, d.config)
	d.client = client(t, d.server, kgo.DefaultProduceTopic("orders"))
	d.admin = kadm.NewClient(d.client)
}

// awaitCoordinators must run before the clock stops. A coordinator whose log opens late is loaded again only after a pause.
func (d *lagDrill) awaitCoordinators() {
	d.Helper()
	for deadline := time.After(patience); ; {
		found := d.admin.FindGroupCoordinators(d.Context(), "billing").Error()
		_, listed := d.admin.ListGroups(d.Context())
		if found == nil && listed == nil {
			return
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			d.Fatalf("the coordinators did not load: %v, %v", found, listed)
		}
	}
}

func (d *lagDrill) pass(seconds int64) { d.clock.Add(1000 * seconds) }

func (d *lagDrill) produce(count int) {
	d.Helper()
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Value: []byte("x"), Timestamp: time.UnixMilli(d.clock.Load())}
	}
	if err := d.client.ProduceSync(d.Context(), records...).FirstErr(); err != nil {
		d.Fatal(err)
	}
}

func (d *lagDrill) commit(offset int64) {
	d.Helper()
	commitOffset(d, d.admin, "billing", "orders", 0, offset)
}

// commitOffset commits as a consumer does that is no member.
func commitOffset(t testing.TB, admin *kadm.Client, group, topic string, partition int32, offset int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, partition, offset, -1)
	if err := admin.CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

// awaitLag waits until the broker knows what is wanted of a group in its first topic.
func awaitLag(t testing.TB, s *Server, group string, wanted func(*lag.TopicStanding) bool) *lag.TopicStanding {
	t.Helper()
	for deadline := time.After(patience); ; {
		snapshot := s.broker.LagWatch().Snapshot()
		for _, g := range snapshot.Groups {
			if g.Group == group && len(g.Topics) > 0 && wanted(&g.Topics[0]) {
				return &g.Topics[0]
			}
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			t.Fatalf("the broker does not know it of group %s: %+v", group, snapshot)
		}
	}
}

// scrape returns what /metrics says.
func (d *lagDrill) scrape() string {
	d.Helper()
	response, err := http.Get("http://" + d.server.AdminAddr().String() + "/metrics")
	if err != nil {
		d.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		d.Fatal(err)
	}
	return string(text)
}

const (
	halfLine = `"a consumer group has used up half of retention"`
	nearLine = `"a consumer group is about to lose records: lag has reached 80% of retention"`
	skipLine = `"a consumer group has skipped records: its position was deleted and auto.offset.reset moved it forward"`
	lostLine = `"a consumer group has lost records: they were deleted before it had committed them"`
)

// A group stands still on a topic that keeps records for ten seconds: operators are warned at half of that, again at four
// fifths, and when the records are gone they are told exactly which, once, also across a restart.
func TestAGroupThatStandsStillIsSeenBeforeItLosesRecords(t *testing.T) {
	t.Parallel()
	d := newLagDrill(t, 10*time.Second)
	d.produce(10)
	d.commit(4)
	of := []string{"group=billing", "topic=orders", "partition=0"}
	d.pass(6)
	d.lines.await(append(of, "WARN", halfLine, "offset=4", "lag=6")...)
	d.pass(3)
	d.lines.await(append(of, "ERROR", nearLine, "offset=4", "lag=6")...)
	if lost, _ := d.lines.having(lostLine); len(lost) > 0 {
		t.Fatalf("a loss before there was one: %s", lost)
	}
	if text := d.scrape(); !strings.Contains(text, `ringlog_group_retention_consumed_ratio{group="billing",topic="orders"} 0.9`+"\n") || !strings.Contains(text, `ringlog_group_lag{group="billing",topic="orders"} 6`+"\n") {
		t.Errorf("metrics do not say it:\n%s", text)
	}
	d.pass(11) // the log rolls and deletes all
	d.lines.await(append(of, "ERROR", lostLine, "from=4", "to=9", "records=6")...)

	// More is lost while the broker is down, and told by the next.
	d.produce(5)
	stop(t, d.server) // at once: what was told is noted nevertheless
	d.pass(3 * 3600)
	d.start(t)
	d.lines.await(append(of, "ERROR", lostLine, "from=10", "to=14", "records=5")...)

	// The next one knows both. It has looked at the group when it warns anew.
	stop(t, d.server)
	d.start(t)
	d.produce(3)
	d.pass(6)
	d.lines.await(append(of, "WARN", halfLine, "offset=4", "lag=3")...)
	if lost, _ := d.lines.having(lostLine); len(lost) != 2 {
		t.Errorf("of two losses there are %d lines:\n%s", len(lost), strings.Join(lost, ""))
	}

	// The group comes back.
	d.commit(18)
	d.lines.await("INFO", `"consumer group lag is back within retention"`, "group=billing", "topic=orders")
}

// A backlog of 30 s of production goes away in 150 s when consumers can do a fifth more than comes, in 600 s with a twentieth
// more, and never with nothing to spare.
func TestDrainTimeIsSetByHeadroom(t *testing.T) {
	t.Parallel()
	const perSecond, seconds, backlog = 100, 5, 30 * 100
	d := newLagDrill(t, 10*time.Second)
	groups := []struct {
		name     string
		consumed int64 // records in these seconds
		drain    float64
	}{{"fifth", 1.2 * perSecond * seconds, 150}, {"twentieth", 1.05 * perSecond * seconds, 600}, {"nothing", perSecond * seconds, 0}}
	const steps, end = 2, 4*perSecond*seconds + backlog
	d.produce(end - steps*perSecond*seconds)
	for left := int64(steps); left >= 0; left-- { // a rate takes two advances
		for _, g := range groups {
			offset := end - backlog - left*g.consumed
			commitOffset(t, d.admin, g.name, "orders", 0, offset)
			got := awaitLag(t, d.server, g.name, func(seen *lag.TopicStanding) bool {
				return seen.Lag != nil && *seen.Partitions[0].Committed == offset && *seen.Partitions[0].End == end-left*perSecond*seconds
			})
			if left > 0 && !got.Measuring || left == 0 && (got.NeverDrains != (g.drain == 0) || !got.NeverDrains && *got.Drain != g.drain) {
				t.Errorf("%s to spare, %d commits to go: %+v", g.name, left, got.Partitions[0])
			}
		}
		if left > 0 {
			d.pass(seconds)
			d.produce(perSecond * seconds)
		}
	}
}

// A consumer whose records retention has deleted goes on behind them, and commits there, before the broker's next look: what
// its group has lost is told all the same, because the consumer had to ask for it.
func TestALossIsSeenBetweenTwoLooks(t *testing.T) {
	t.Parallel()
	d := newLagDrill(t, 10*time.Second)
	d.produce(10)
	d.commit(4)
	stop(t, d.server)
	d.config.LagInterval = time.Hour
	d.start(t)
	d.pass(30)
	d.lines.await(`msg="segments are deleted"`, "log=orders-0", "start=10")
	d.produce(1)
	member := client(t, d.server, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if records := member.PollFetches(t.Context()).Records(); len(records) != 1 || records[0].Offset != 10 {
		t.Fatalf("the consumer gets %v", records)
	}
	d.lines.await("ERROR", lostLine, "group=billing", "topic=orders", "partition=0", "from=4", "to=9", "records=6")
}

// A consumer whose records retention has deleted goes on at the end of the log, as auto.offset.reset=latest has it: what was deleted is
// told as lost, and what it passes over, though it is still there, as skipped; each once.
func TestWhatAResetToTheEndSkipsIsTold(t *testing.T) {
	t.Parallel()
	d := newLagDrill(t, 10*time.Second)
	d.produce(10)
	d.commit(4)
	d.pass(30)
	of := []string{"ERROR", "group=billing", "topic=orders", "partition=0"}
	d.lines.await(append(of, lostLine, "from=4", "to=9", "records=6")...)
	d.produce(5)
	member := client(t, d.server, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())
	polled := make(chan kgo.Fetches, 1)
	go func() { polled <- member.PollFetches(t.Context()) }()
	// It reads at the end, wherever that is by then: one of these records is the first that it gets.
	var first int64
	for first == 0 {
		d.produce(1)
		select {
		case fetches := <-polled:
			first = fetches.Records()[0].Offset
		case <-time.After(20 * time.Millisecond):
		}
	}
	if err := member.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.lines.await(append(of, skipLine, "from=10", fmt.Sprintf("to=%d", first-1), fmt.Sprintf("records=%d", first-10))...)
	if lost, _ := d.lines.having(append(of, lostLine)...); len(lost) != 1 {
		t.Errorf("what was deleted is told more than once:\n%s", strings.Join(lost, ""))
	}
}

// A member takes 10 ms for a record and has five minutes between two polls. It takes too much at a time, leaves its group for that
// reason, as the Java client does, and comes back: the third time it is called a storm, and 15,000 records are said to be safe.
func TestAStormIsNamedWithWhatEndsIt(t *testing.T) {
	t.Parallel()
	d := newLagDrill(t, 24*time.Hour)
	d.produce(1)
	member := client(t, d.server, kgo.ClientID("slow"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.HeartbeatInterval(20*time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.RebalanceTimeout(5*time.Minute), kgo.DisableAutoCommit())
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	for n := range int64(4) {
		var failed error
		member.CommitOffsetsSync(t.Context(), map[string]map[int32]kgo.EpochOffset{"orders": {0: {Epoch: -1, Offset: 500 * n}}},
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
				if failed = err; err == nil {
					failed = kerr.ErrorForCode(answer.Topics[0].Partitions[0].ErrorCode)
				}
			})
		if failed != nil {
			t.Fatal(failed)
		}
		d.pass(5)
	}
	reason, before := "consumer poll timeout has expired.", int32(0)
	for n := range 3 {
		leave := kmsg.NewPtrLeaveGroupRequest()
		leaving := kmsg.NewLeaveGroupRequestMember()
		awaitLag(t, d.server, "billing", func(*lag.TopicStanding) bool {
			id, generation := member.GroupMetadata()
			if generation <= before { // it is not back
				return false
			}
			leaving.MemberID, before = id, generation
			return true
		})
		leaving.Reason = &reason
		leave.Group, leave.Members = "billing", append(leave.Members, leaving)
		response, err := leave.RequestWith(t.Context(), member)
		if err != nil || response.ErrorCode != 0 || response.Members[0].ErrorCode != 0 {
			t.Fatalf("time %d: %+v, %v", n, response, err)
		}
	}
	d.lines.await("ERROR", "rebalance storm", "group=billing", "client_id=slow", "overrun=3", "record_took=10ms", "max.poll.records=15000")
}
