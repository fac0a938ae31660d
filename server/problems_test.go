package server

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/internal/admin/clusterstatus"
	"ringlog/internal/admin/health"
	"ringlog/internal/admin/lagverdict"
	"ringlog/internal/drill/devcluster"
)

// alertsWithoutAKind need rates over time, which only Prometheus has, or concern clients and queues.
var alertsWithoutAKind = strings.Fields(`RinglogBug RinglogSlowFlushes RinglogMirrorBehind RinglogProducesRefused RinglogSlowProduces
	RinglogConnectionsRefused RinglogClocksApart RinglogSmallBatches RinglogUnevenTopic RinglogDeadLettersStuck RinglogQueueLostRecords RinglogQueueHasDeadRecords`)

// The tables of docs/troubleshooting.md give each kind its alerts, or the reason why it has none.
func TestEveryKindHasAnAlertOrAReason(t *testing.T) {
	page, err := os.ReadFile("../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	severities := map[health.Kind]string{}
	for _, r := range health.Rules {
		severities[r.Kind] = string(r.Severity) + map[bool]string{true: ", fails"}[r.Unhealthy]
	}
	for _, r := range lagverdict.Rules {
		severities[r.Kind] = string(r.Severity)
	}
	if len(severities) != len(health.Rules)+len(lagverdict.Rules) {
		t.Error("two rules have the same kind")
	}
	named := slices.Clone(alertsWithoutAKind)
	for kind, severity := range severities {
		row := regexp.MustCompile("(?m)^\\| `" + string(kind) + "` \\| " + severity + " \\| .+ \\| (None: .+|`Ringlog.+) \\|$").FindSubmatch(page)
		if row == nil {
			t.Errorf("%s (%s) needs a row with an alert, or None and a reason", kind, severity)
			continue
		}
		named = append(named, regexp.MustCompile(`Ringlog[A-Z]\w+`).FindAllString(string(row[1]), -1)...)
	}
	for _, q := range alerts(t) {
		name := strings.TrimPrefix(q.of, "alert ")
		if !slices.Contains(named, name) {
			t.Errorf("%s belongs to no kind: the command line and the console would not report its problem", name)
		}
		named = slices.DeleteFunc(named, func(other string) bool { return other == name })
		if kind := regexp.MustCompile(`kind="(.+?)"`).FindStringSubmatch(q.expression); kind != nil && severities[health.Kind(kind[1])] == "" {
			t.Errorf("%s selects the unknown kind %s", name, kind[1])
		}
	}
	if len(named) > 0 {
		t.Errorf("there are no alerts %v", named)
	}
}

// awaitProblems waits until `cluster status`, the console and the metrics all report exactly these kinds.
func awaitProblems(t *testing.T, s *Server, healthy bool, want ...health.Kind) {
	t.Helper()
	ofHost := func(p health.Problem) bool { return p.Kind == "disk-nearly-full" }
	kafka := client(t, s)
	err := devcluster.Await(t.Context(), fmt.Sprint(want), func(ctx context.Context) error {
		status, err := clusterstatus.Fetch(ctx, kafka, patience)
		if err != nil {
			return err
		}
		status.Findings = slices.DeleteFunc(status.Findings, ofHost)
		console := slices.DeleteFunc(getJSON[struct {
			Data struct{ Problems []health.Problem }
		}](t, s, "/v1/console/overview").Data.Problems, ofHost)
		if status.Healthy != healthy || !slices.EqualFunc(status.Findings, want, func(p health.Problem, kind health.Kind) bool { return p.Kind == kind }) {
			return fmt.Errorf("cluster status: healthy %t, %+v", status.Healthy, status.Findings)
		}
		if !slices.EqualFunc(status.Findings, console, func(a, b health.Problem) bool {
			return a.Kind == b.Kind && a.Remedy == b.Remedy && strings.HasPrefix(b.Summary[1:], a.Summary[1:])
		}) {
			return fmt.Errorf("the console has %+v, and cluster status %+v", console, status.Findings)
		}
		metrics, _ := get(t, s, "/metrics")
		for _, r := range health.Rules {
			line := fmt.Sprintf("ringlog_problems{kind=%q,severity=%q} %v\n", r.Kind, r.Severity, truth(slices.Contains(want, r.Kind)))
			if !ofHost(health.Problem{Kind: r.Kind}) && strings.Contains(metrics, line) == r.Gathered {
				return fmt.Errorf("the metrics are wrong about %s", line)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEverySurfaceReportsTheSameProblems(t *testing.T) {
	servers, _ := startThreeWith(t, func(i int, config *Config) {
		if err := applySettings(config, []string{"log.retention.hours=1", "log.retention.ms=3600000", "log.retention.minutes=30"}[i]); err != nil {
			t.Fatal(err)
		}
	})
	ctx, s := t.Context(), servers[0]
	awaitProblems(t, s, true, "settings-differ")
	if page, _ := get(t, s, "/v1/console/broker"); strings.Contains(page, "retention.ms") {
		t.Errorf("the broker's page discloses settings: %s", page)
	}
	admin := kadm.NewClient(client(t, s))
	if _, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "orders"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "moved"); err != nil {
		t.Fatal(err)
	}
	reassign := func(replicas ...int32) {
		if _, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"moved": {0: replicas}}); err != nil {
			t.Fatal(err)
		}
	}
	reassign(1)
	awaitProblems(t, s, true, "settings-differ")
	if err := servers[2].Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	reassign(1, 3)
	awaitProblems(t, s, false, "broker-down", "partitions-below-min-isr", "partitions-under-replicated", "partitions-reassigning")
}
