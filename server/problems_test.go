package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/health"
	"ringlog/admin/lagverdict"
)

// alertsWithoutAKind need rates over time, which only Prometheus has, or concern clients and queues.
var alertsWithoutAKind = strings.Fields(`RinglogBug RinglogSlowFlushes RinglogMirrorBehind RinglogProducesRefused RinglogSlowProduces
	RinglogConnectionsRefused RinglogClocksApart RinglogSmallBatches RinglogUnevenTopic RinglogDeadLettersStuck RinglogDeadLettersWithoutCopies RinglogQueueLostRecords RinglogQueueHasDeadRecords`)

// The tables of docs/operating/troubleshooting.md give each kind its alerts, or the reason why it has none.
func TestEveryKindHasAnAlertOrAReason(t *testing.T) {
	page, err := os.ReadFile("../docs/operating/troubleshooting.md")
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

// getAsAlice reads a page of an admin port that requires a login.
func getAsAlice(t *testing.T, s *Server, path string) string {
	t.Helper()
	browser := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := browser.Get(fmt.Sprint("http://alice:secret@", s.AdminAddr(), path))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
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
		var overview struct {
			Data *struct{ Problems []health.Problem }
		}
		if text := getAsAlice(t, s, "/v1/console/overview"); json.Unmarshal([]byte(text), &overview) != nil || overview.Data == nil {
			return fmt.Errorf("the console responds %s", text)
		}
		console := slices.DeleteFunc(overview.Data.Problems, ofHost)
		if status.Healthy != healthy || !slices.EqualFunc(status.Findings, want, func(p health.Problem, kind health.Kind) bool { return p.Kind == kind }) {
			return fmt.Errorf("cluster status: healthy %t, %+v", status.Healthy, status.Findings)
		}
		if !slices.EqualFunc(status.Findings, console, func(a, b health.Problem) bool {
			return a.Kind == b.Kind && a.Remedy == b.Remedy && strings.HasPrefix(b.Summary[1:], a.Summary[1:])
		}) {
			return fmt.Errorf("the console has %+v, and cluster status %+v", console, status.Findings)
		}
		if status.Controller < 0 {
			return nil // a broker alone does not know which leaders are gone
		}
		metrics := getAsAlice(t, s, "/metrics")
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
		if err := applySettings(config, []string{"log.roll.hours=1", "log.roll.ms=3600000", "log.roll.ms=1800000"}[i]+
			" authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer allow.everyone.if.no.acl.found=true"); err != nil {
			t.Fatal(err)
		}
	})
	ctx, s := t.Context(), servers[0]
	admin := kadm.NewClient(client(t, s))
	if _, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}); err != nil {
		t.Fatal(err)
	}
	awaitProblems(t, s, true, "settings-differ")
	if page := getAsAlice(t, s, "/v1/console/broker"); !strings.Contains(page, `"report"`) || strings.Contains(page, "segment.ms") {
		t.Errorf("the broker's page discloses settings: %s", page)
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	for topic, replicas := range map[string][]int32{"orders": {1, 2, 3}, "moved": {2}} {
		create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
			Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new(fmt.Sprint(len(replicas)))}}})
	}
	if created, err := create.RequestWith(ctx, client(t, s)); err != nil || created.Topics[0].ErrorCode|created.Topics[1].ErrorCode != 0 {
		t.Fatal(created, err)
	}
	mayAll := kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").Operations(kadm.OpAll)
	notSettings := kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").Operations(kadm.OpDescribeConfigs)
	for _, acl := range []*kadm.ACLBuilder{mayAll, notSettings} {
		if _, err := admin.CreateACLs(ctx, acl); err != nil {
			t.Fatal(err)
		}
	}
	awaitProblems(t, s, true)
	if err := servers[2].Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"moved": {0: {2, 3}}}); err != nil {
		t.Fatal(err)
	}
	awaitProblems(t, s, false, "broker-down", "partitions-below-min-isr", "partitions-under-replicated", "partitions-reassigning")

	// Metadata hides a topic from this user, and with it the partition below min.insync.replicas.
	hide := kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts("*").Operations(kadm.OpAll)
	if _, err := admin.CreateACLs(ctx, hide); err != nil {
		t.Fatal(err)
	}
	awaitUnchecked := func(want bool) {
		kafka := client(t, s)
		if err := devcluster.Await(ctx, "the ACL", func(ctx context.Context) error {
			status, err := clusterstatus.Fetch(ctx, kafka, patience)
			if slices.ContainsFunc(status.Findings, func(p health.Problem) bool { return p.Summary == "1 more partitions were not checked" }) != want {
				return fmt.Errorf("%+v: %w", status.Findings, err)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	awaitUnchecked(true)
	if _, err := admin.DeleteACLs(ctx, hide); err != nil {
		t.Fatal(err)
	}
	awaitUnchecked(false)

	// Without a quorum the metadata still names broker 2 as the leader of "moved".
	crash, cancel := context.WithCancel(ctx)
	cancel()
	_ = servers[1].Shutdown(crash) // it has no time to hand over
	awaitProblems(t, s, false, "no-controller", "broker-down", "broker-down", "partitions-offline", "partitions-below-min-isr", "partitions-under-replicated")
}
