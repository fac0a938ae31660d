package server

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/lag"
	"ringlog/internal/base/limits"
)

// newLimitDrill starts a broker with room for three lag series and 20 KB of transactional ids.
func newLimitDrill(t *testing.T) *lagDrill {
	d := &lagDrill{TB: t, config: testConfig(t, t.TempDir()), lines: newLogLines(t)}
	d.config.Logger, d.config.LagInterval, d.config.MetricTopicsMax = slog.New(slog.NewTextHandler(d.lines, nil)), 20*time.Millisecond, 3
	d.config.Broker = map[string]string{"ringlog.transactions.max.bytes": "20000", "transaction.state.log.num.partitions": "2",
		"offsets.topic.num.partitions": "2", "group.initial.rebalance.delay.ms": "0"}
	d.start(t)
	_, err := d.admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
	mustSucceed(t, err)
	return d
}

func (d *lagDrill) awaitSeries(series ...string) {
	d.Helper()
	for deadline, next := time.Now().Add(patience), 0; next < len(series); {
		switch {
		case strings.Contains(d.scrape(), series[next]):
			next++
		case time.Now().After(deadline):
			d.Fatalf("the metrics lack %s", series[next])
		default:
			<-time.After(10 * time.Millisecond)
		}
	}
}

func TestOperatorIsWarnedBeforeATransactionalIDIsRejected(t *testing.T) {
	t.Parallel()
	d, warnedAt := newLimitDrill(t), 0
	for i := range 30 {
		request := kmsg.NewPtrInitProducerIDRequest()
		request.TransactionalID, request.TransactionTimeoutMillis = new(fmt.Sprintf("%0750d", i)), 1000
		response, err := request.RequestWith(t.Context(), d.client)
		mustSucceed(t, err)
		if response.ErrorCode == kerr.PolicyViolation.Code {
			if warnedAt == 0 || i-warnedAt < 3 {
				t.Errorf("warned at id %d, rejected id %d", warnedAt, i)
			}
			break
		}
		if warnedAt == 0 && strings.Contains(d.scrape(), `ringlog_problems{kind="limit-near",severity="warning"} 1`) {
			warnedAt = i
			d.lines.await("a limit is nearly reached", "limit=transactional_ids")
		}
	}
	d.awaitSeries(`ringlog_problems{kind="limit-reached",severity="critical"} 1`, `ringlog_limit_used_ratio{limit="transactional_ids"} 1`)
}

func TestGroupsInUseComeBeforeAbandonedOnes(t *testing.T) {
	t.Parallel()
	d := newLimitDrill(t)
	d.produce(10)
	for i := range 20 {
		commitOffset(t, d.admin, fmt.Sprint("abandoned-", i), "orders", 0, 1)
	}
	awaitLag(t, d.server, "abandoned-19", func(*lag.TopicStanding) bool { return true })
	deleted := kadm.Offsets{}
	deleted.AddOffset("orders", 0, 5, -1)
	_, err := d.admin.DeleteRecords(t.Context(), deleted)
	mustSucceed(t, err)
	d.lines.await("groups without members are falling behind retention")
	if lines, _ := d.lines.having(lostLine); len(lines) != 8 {
		t.Errorf("%d lines about single groups", len(lines))
	}

	join := func(group string) { client(t, d.server, kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders")) }
	commitOffset(t, d.admin, "manual", "orders", 0, 7)
	join("x")
	join("y")
	d.awaitSeries(`ringlog_group_members{group="x"} 1`, `ringlog_group_members{group="y"} 1`, `ringlog_group_lag{group="manual",topic="orders"} 3`,
		`ringlog_problems{kind="lag-unmonitored",severity="warning"} 0`)
	join("v")
	join("w")
	d.awaitSeries(`ringlog_problems{kind="lag-unmonitored",severity="warning"} 1`)
}

func TestEveryTableIsDescribedAndDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/operating/limits.md")
	mustSucceed(t, err)
	uses := start(t, testConfig(t, t.TempDir())).tableUses()
	if len(uses) != 19 {
		t.Errorf("%d tables are measured: %v", len(uses), uses)
	}
	for _, u := range uses {
		described := u.Table.Describe().Remedy != limits.Table("unknown").Describe().Remedy
		if documented := strings.Contains(string(page), "`"+string(u.Table)+"`"); !described || !documented || u.Level() != limits.Normal {
			t.Errorf("%+v: described %t, documented %t", u, described, documented)
		}
	}
}

func TestATableIsLoggedWhenItGetsWorseAndThenHourly(t *testing.T) {
	lines, logged, start := newLogLines(t), tableLog{}, time.Now()
	for _, step := range []struct{ minute, used, lines int }{{0, 80, 1}, {1, 90, 1}, {2, 100, 2}, {3, 99, 2}, {4, 100, 2}, {62, 99, 3}} {
		use := limits.Use{Table: limits.Groups, Used: int64(step.used), Max: 100}
		logged.warn(slog.New(slog.NewTextHandler(lines, nil)), start.Add(time.Duration(step.minute)*time.Minute), use)
		if got, _ := lines.having(); len(got) != step.lines {
			t.Fatalf("%+v: %q", step, got)
		}
	}
}

func TestDefaultLimitsHoldShortLivedNames(t *testing.T) {
	const (
		mib = 1 << 20
		// Nine tasks take new producer ids every 10 s for a day, and a group is abandoned every 10 s for a week.
		producers, groups = 9 * 8640, 7 * 8640
		// As package group counts them, with a UUID for a name.
		groupBytes, offsetBytes = 512 + 36, 64
		idBytes                 = 128 + 64
	)
	for _, c := range []struct{ ram, memory, partitions, offsets int64 }{
		{0, 256 * mib, 6, 8},
		{512 * mib, 256 * mib, 6, 8},
		{1024 * mib, 256 * mib, 13, 17},
		{2048 * mib, 512 * mib, 26, 43},
		{4096 * mib, 256 * mib, 53, 60},
		{4096 * mib, 1024 * mib, 53, 60},
		{16384 * mib, 4096 * mib, 107, 268},
	} {
		partitions := int64(producersMax(c.memory, c.ram)) / producers
		offsets := (defaultGroupsBytes(c.memory, c.ram)/groups - groupBytes) / offsetBytes
		if partitions != c.partitions || offsets != c.offsets {
			t.Errorf("%+v: room for %d partitions and %d offsets", c, partitions, offsets)
		}
		// A week of the job's ids stays below the warning, and a full table leaves a quarter of the spare RAM.
		bytes := defaultTransactionsBytes(c.memory, c.ram)
		if heap := bytes * 4 / 3; 7*producers*idBytes > bytes*8/10 || c.ram > 0 && heap > (c.ram-c.memory)*3/4 {
			t.Errorf("%+v: %d bytes for transactional ids", c, bytes)
		}
	}
}
