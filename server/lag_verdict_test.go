package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/lag"
)

// getJSON decodes a resource of the admin port.
func getJSON[T any](t *testing.T, s *Server, path string) (value T) {
	t.Helper()
	text, status := get(t, s, path)
	if err := json.Unmarshal([]byte(text), &value); err != nil || status != http.StatusOK {
		t.Fatalf("%s: %v: %s", path, err, text)
	}
	return value
}

// A member works through partition 0 and has not reached partition 1, which grows. Another group is idle: its topic has
// old records, which auto.offset.reset=latest skips.
func TestGroupWithoutCommitsInAGrowingPartitionIsReportedEverywhere(t *testing.T) {
	t.Parallel()
	d, ctx := newLagDrill(t, 24*time.Hour), t.Context()
	if _, err := d.admin.CreateTopics(ctx, 2, 1, nil, "payments", "archive"); err != nil {
		t.Fatal(err)
	}
	producer := client(t, d.server, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(topic string, partition int32, count int) {
		records := make([]*kgo.Record, count)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Partition: partition, Timestamp: time.UnixMilli(d.clock.Load())}
		}
		if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce("payments", 0, 2157)
	produce("payments", 1, 18_893)
	produce("archive", 1, 500)
	join := func(group, topic string) *kgo.Client {
		member := client(t, d.server, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.SessionTimeout(10*time.Minute))
		if err := member.PollRecords(ctx, 1).Err(); err != nil {
			t.Fatal(err)
		}
		return member
	}
	join("idle", "archive")
	member := join("fraud", "payments")
	awaitLag(t, d.server, "fraud", func(s *lag.TopicStanding) bool { return s.Uncommitted > 0 })
	type overview struct {
		Problems   []any
		LagUnknown bool `json:"lag_unknown"`
	}
	first := getJSON[struct{ Data overview }](t, d.server, "/v1/console/overview").Data
	if page, _ := get(t, d.server, "/ui/overview"); !first.LagUnknown || strings.Contains(page, "No problems") || len(first.Problems) == 0 && !strings.Contains(page, "not fully known") {
		t.Errorf("before any trend is known, the overview has %+v: %s", first, page)
	}
	for step := int64(1); step <= 5; step++ {
		d.pass(10)
		produce("payments", 1, 100)
		if err := member.CommitRecords(ctx, &kgo.Record{Topic: "payments", Offset: 30*step - 1, LeaderEpoch: -1}); err != nil {
			t.Fatal(err)
		}
		awaitLag(t, d.server, "fraud", func(s *lag.TopicStanding) bool {
			return s.Lag != nil && *s.Lag == 2157-30*step && s.Uncommitted == 18_893+100*step
		})
	}
	d.pass(10)
	produce("payments", 1, 1)
	awaitLag(t, d.server, "fraud", func(s *lag.TopicStanding) bool { return s.Uncommitted == 19_394 })

	type row struct {
		Group       string
		Status      struct{ Text, Severity string }
		Lag         int64
		Uncommitted int64
		Drain       *float64 `json:"drain_seconds"`
		NeverDrains bool     `json:"never_drains"`
	}
	rows := getJSON[struct{ Data struct{ Groups []row } }](t, d.server, "/v1/console/groups?sort=name").Data.Groups
	if got, want := fmt.Sprint(rows), "[{fraud {not committing warning} 2007 19394 <nil> true} {idle {no commit neutral} 0 500 <nil> false}]"; got != want {
		text, _ := json.Marshal(rows)
		t.Errorf("the console lists %s, want %s", text, want)
	}
	for path, parts := range map[string][]string{
		"/ui/overview":             {"Group fraud is behind, and has no commit for up to 19394 record", "never"},
		"/ui/groups":               {"not committing", "up to 19,394 more"},
		"/ui/group?group=fraud":    {"This group is behind", "up to 19,394 more", "partitions with a commit", "never"},
		"/ui/topic?topic=payments": {"not committing", "up to 19,394 more"},
		"/v1/lag?group=fraud":      {`"kind":"not-committing"`, `"drain_seconds":null,"never_drains":true`},
		"/v1/lag?group=idle":       {`"kind":"no-commit"`},
		"/metrics": {`ringlog_group_verdict{group="fraud",kind="not-committing"}1`, `ringlog_group_verdict{group="idle",kind="no-commit"}1`,
			`ringlog_group_drain_seconds{group="fraud",topic="payments"}+Inf`},
	} {
		text, _ := get(t, d.server, path)
		squeeze := strings.NewReplacer(" ", "", "\n", "").Replace
		for _, part := range parts {
			if !strings.Contains(squeeze(text), squeeze(part)) {
				t.Errorf("%s lacks %q", path, part)
			}
		}
		if strings.Contains(text, "No problems") || strings.Contains(text, "Group idle") {
			t.Errorf("%s reports no problem, or the idle group", path)
		}
	}
}

func TestGroupThatIsNotSampledIsNotCalledConsuming(t *testing.T) {
	t.Parallel()
	config := testConfig(t, t.TempDir())
	config.LagInterval, config.Broker = time.Hour, map[string]string{"group.initial.rebalance.delay.ms": "0"}
	s := start(t, config)
	member := client(t, s, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.AllowAutoTopicCreation())
	if err := member.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	member.ForceMetadataRefresh()
	if err := member.PollRecords(t.Context(), 1).Err(); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/ui/groups", "/ui/group?group=billing"} {
		if page, _ := get(t, s, path); !strings.Contains(page, ">not sampled<") {
			t.Errorf("%s: %s", path, page)
		}
	}
}
