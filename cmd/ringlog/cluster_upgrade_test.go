package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/base/porttest"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server"
)

// upgradedBroker runs in this process, on a data directory that a release without feature levels could have left.
// Its startup raises the level to 4.
type upgradedBroker struct {
	*server.Server
	t     *testing.T
	dir   string
	kafka *kgo.Client
}

func newUpgradedBroker(t *testing.T, settings string) *upgradedBroker {
	const clusterID = "tTqpWdEeSP6Ylrk6T1tF7w"
	b := &upgradedBroker{t: t, dir: t.TempDir()}
	store, err := raftctl.Open(t.Context(), b.dir, raftctl.Options{NodeID: 1, ClusterID: clusterID, Create: true})
	b.check(err)
	b.check(store.Close())
	b.check(os.WriteFile(filepath.Join(b.dir, "ringlog.properties"),
		fmt.Appendf(nil, "format.version=1\ncluster.id=%s\nnode.id=1\ndirectory.id=%032d\nstate=formatted\n", clusterID, 1), 0o600))
	b.start(settings)
	t.Cleanup(b.stop)
	b.expect("topic create jobs", exitOK)
	return b
}

func (b *upgradedBroker) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *upgradedBroker) start(settings string) {
	config := server.Config{DataDir: b.dir, KafkaAddr: "127.0.0.1:0", NativeAddr: "127.0.0.1:0", AdminAddr: "127.0.0.1:0",
		MemoryBytes: 256 << 20, JournalBytes: 4 << 20, Logger: slog.New(slog.NewTextHandler(b.t.Output(), nil))}
	for setting := range strings.FieldsSeq("offsets.topic.num.partitions=1 offsets.topic.replication.factor=1 " + settings) {
		name, value, _ := strings.Cut(setting, "=")
		b.check(config.Set(name, value))
	}
	var err error
	b.Server, err = server.Start(b.t.Context(), config)
	b.check(err)
	b.kafka, err = kgo.NewClient(kgo.SeedBrokers(b.Addr().String()))
	b.check(err)
}

func (b *upgradedBroker) stop() {
	b.kafka.Close()
	b.check(b.Shutdown(context.Background()))
}

// expect runs a command line, and returns its output once that has all the parts.
func (b *upgradedBroker) expect(line string, code exitCode, parts ...string) string {
	b.t.Helper()
	line = strings.ReplaceAll(line, "NATIVE", "--protocol native --native-addr "+b.NativeAddr())
	s := script{variables: map[string]string{"RINGLOG_BROKERS": b.Addr().String(), "RINGLOG_ADMIN": b.AdminAddr().String()}}
	output, errorOutput, got := s.execute(b.t, strings.NewReader(""), splitArguments(line)...)
	if got != code {
		b.t.Errorf("%s: exit code %d, want %d\n%s%s", line, got, code, output, errorOutput)
	}
	b.expectText(line, output+errorOutput, parts...)
	return output
}

func (b *upgradedBroker) expectText(what, text string, parts ...string) {
	b.t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			b.t.Errorf("%s: %q is missing in\n%s", what, part, text)
		}
	}
}

// ask returns the response as JSON.
func (b *upgradedBroker) ask(request kmsg.Request) string {
	b.t.Helper()
	response, err := b.kafka.SeedBrokers()[0].Request(b.t.Context(), request)
	b.check(err)
	text, err := json.Marshal(response)
	b.check(err)
	return string(text)
}

func (b *upgradedBroker) page(path string) string {
	response, err := http.Get("http://" + b.AdminAddr().String() + path)
	b.check(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	b.check(err)
	return response.Status + " " + string(text)
}

// expectLevel checks the level of the metadata and the format of the directory.
func (b *upgradedBroker) expectLevel(after string, want int16) {
	b.t.Helper()
	var status clusterstatus.Upgrade
	b.check(json.Unmarshal([]byte(b.expect("cluster upgrade status --json", exitOK)), &status))
	properties, err := os.ReadFile(filepath.Join(b.dir, "ringlog.properties"))
	if b.check(err); status.FeatureLevel != want || !strings.Contains(string(properties), fmt.Sprintf("format.version=%d\n", want)) {
		b.t.Fatalf("after %s: level %d, want %d\n%s", after, status.FeatureLevel, want, properties)
	}
}

func shareHeartbeat(group, member string, epoch int32, topics ...string) kmsg.Request {
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}
}

func shareReset(group, topic string, offset int64) kmsg.Request {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
}

func errorCode(err *kerr.Error) string { return fmt.Sprintf(`"ErrorCode":%d`, err.Code) }

const noErrorCode = `"ErrorCode":0`

// shareRequests has a valid request of each share API that cannot create a group.
var shareRequests = []kmsg.Request{
	&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"q"}},
	&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "q"}}},
	&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "q", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}}},
	&kmsg.ShareFetchRequest{GroupID: new("q"), MemberID: new("m"), MaxRecords: 1, MaxBytes: 1 << 20},
}

// ignoredSetting needs meta.FeatureIgnoredSettings.
const ignoredSetting = "metric.reporters=org.example.Reporter"

func TestStandaloneBrokerStaysAtTheFloorUntilFinalization(t *testing.T) {
	t.Parallel()
	tier := "ringlog.remote.url=file://" + t.TempDir()
	b := newUpgradedBroker(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer allow.everyone.if.no.acl.found=true "+tier)
	b.expectText("without a coordinator", b.ask(shareHeartbeat("q", "m", 0, "jobs")), errorCode(kerr.NotCoordinator))
	b.expect("topic create hidden", exitOK)
	b.expect("group reset readers --topic jobs --to start --execute", exitOK)
	b.expect("acl create --deny-principal ANONYMOUS --operation all --group closed --topic hidden", exitOK)
	b.expectLevel("the setup", 4)

	for what, c := range map[string]struct {
		request kmsg.Request
		want    string
	}{
		"no member id":       {shareHeartbeat("q", "", 0, "jobs"), errorCode(kerr.InvalidRequest)},
		"no subscription":    {shareHeartbeat("q", "m", 0), errorCode(kerr.InvalidRequest)},
		"an old epoch":       {shareHeartbeat("q", "m", 5, "jobs"), errorCode(kerr.GroupIDNotFound)},
		"leaving":            {shareHeartbeat("q", "m", -1), errorCode(kerr.GroupIDNotFound)},
		"a consumer group":   {shareHeartbeat("readers", "m", 0, "jobs"), errorCode(kerr.GroupIDNotFound)},
		"a denied group":     {shareHeartbeat("closed", "m", 0, "jobs"), errorCode(kerr.GroupAuthorizationFailed)},
		"a denied topic":     {shareHeartbeat("q", "m", 0, "hidden"), errorCode(kerr.TopicAuthorizationFailed)},
		"an empty reset":     {&kmsg.AlterShareGroupOffsetsRequest{GroupID: "q"}, noErrorCode},
		"a negative offset":  {shareReset("q", "jobs", -5), errorCode(kerr.InvalidRequest)},
		"an unknown topic":   {shareReset("q", "none", 0), errorCode(kerr.UnknownTopicOrPartition)},
		"a denied reset":     {shareReset("q", "hidden", 0), errorCode(kerr.TopicAuthorizationFailed)},
		"resetting a reader": {shareReset("readers", "jobs", 0), errorCode(kerr.GroupIDNotFound)},
		"an acknowledgement": {&kmsg.ShareAcknowledgeRequest{GroupID: new("q"), MemberID: new("m"), ShareSessionEpoch: 1}, errorCode(kerr.ShareSessionNotFound)},
	} {
		b.expectText(what, b.ask(c.request), c.want)
		b.expectLevel(what, 4)
	}
	for _, request := range shareRequests {
		b.ask(request)
		b.expectLevel(kmsg.NameForKey(request.Key()), 4)
	}
	for line, code := range map[string]exitCode{
		"consume jobs --queue readers NATIVE":                            exitRefused,
		"consume jobs --queue closed NATIVE":                             exitRefused,
		"consume jobs --queue readers":                                   exitRefused,
		"queue list":                                                     exitOK,
		"queue describe q":                                               exitNotFound,
		"queue redrive q --execute":                                      exitNotFound,
		"queue reset q --topic jobs --to end":                            exitOK,
		"config set group q share.auto.offset.reset=earliest --dry-run":  exitOK,
		"config set group q share.auto.offset.reset=never":               exitRefused,
		"config set group q --unset share.auto.offset.reset":             exitOK,
		"config set broker all log.cleaner.backoff.ms=-1":                exitRefused,
		"mirror create self --topics jobs --source " + b.Addr().String(): exitRefused,
		"mirror pause none":                                              exitNotFound,
		"config set broker all " + ignoredSetting + " --dry-run":         exitOK,
		"cluster upgrade finalize --dry-run":                             exitOK,
	} {
		b.expect(line, code)
		b.expectLevel(line, 4)
	}
	b.expect("cluster upgrade status", exitOK, "Feature level: 4 of 7", "run ringlog cluster upgrade finalize", "ignored-settings 5 on-demand", "key-stores 5 pending")
	b.expect("cluster status", exitOK, "finalization of level 7 is pending")
	b.stop()
	b.start(tier + " ringlog.remove.security=sasl:1") // without an authorizer, the console needs no login
	b.expectText("the console", b.page("/ui/queues"), "200 OK")
	b.expectText("the console", b.page("/ui/queue?group=q"), "404 Not Found")
	b.expectLevel("a restart and reads", 4)

	b.expect("group describe readers", exitOK) // waits for the coordinator
	b.expectText("a worker", b.ask(shareHeartbeat("q", "m", 0, "jobs")), noErrorCode, `"MemberEpoch":1`)
	b.expectLevel("the first worker", 4)
	b.expect("config set broker all "+ignoredSetting, exitOK)
	b.expectLevel("an ignored setting", 4)
	b.expect("cluster upgrade status", exitOK, "Feature level: 4 of 7", "To use level 7 and end rollback, run ringlog cluster upgrade finalize", "dead-jobs 6 pending")
	b.expect("cluster upgrade finalize", exitOK, "Finalized at feature level 7.")
	b.expectLevel("finalization", 7)
}

func TestClientsOfAnUnfinalizedClusterAreToldTheCommand(t *testing.T) {
	t.Parallel()
	b := newUpgradedBroker(t, "")
	b.stop()
	b.start(fmt.Sprintf("peer-addr=127.0.0.1:%[1]d peers=1@127.0.0.1:%[1]d", porttest.Take(t, 1)[0]))
	b.expectLevel("becoming a cluster", 4)
	b.expect("config set broker all "+ignoredSetting, exitRefused,
		"feature ignored-settings needs feature level 5 and the cluster is at 4; upgrade every node, then run ringlog cluster upgrade finalize")
	b.expect("queue reset q --topic jobs --to end --execute", exitOK)
	b.expect("cluster upgrade status", exitOK, "Feature level: 4 of 7", "ignored-settings 5 pending")
	b.expectLevel("a rejection", 4)

	b.expect("cluster upgrade finalize", exitOK)
	b.expectLevel("finalization", 7)
	b.expect("config set broker all "+ignoredSetting, exitOK)
}

func TestFeatureTableOfTheManual(t *testing.T) {
	want := "| Feature | Level | Standalone | Description |\n|---|---|---|---|\n"
	for _, f := range meta.Features() {
		if meta.LevelFloor.Has(f) {
			continue
		}
		use := map[bool]string{true: "on demand", false: "when finalized"}[f.OnDemand()]
		want += fmt.Sprintf("| `%s` | %d | %s | %s |\n", f, f.Level(), use, f.Description())
	}
	if page, err := os.ReadFile("../../docs/operating/upgrade.md"); err != nil || !strings.Contains(string(page), want+"\n") {
		t.Errorf("docs/operating/upgrade.md must have this table (%v):\n%s", err, want)
	}
}
