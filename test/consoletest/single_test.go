package consoletest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/test/kit/ringlogtest"
)

// testPassword is that of every user.
const testPassword = "correct-horse"

// single is a standalone broker with a Kafka client, which is the super user admin if the broker is secured.
type single struct {
	*ringlogtest.Broker
	t           testing.TB
	kafka       *kgo.Client
	admin       *kadm.Client
	environment []string
}

func startStandalone(t testing.TB, settings ...string) *single { return startSingle(t, settings) }

// startSecured turns on SCRAM and ACLs.
func startSecured(t testing.TB, settings ...string) *single {
	s := startSingle(t, append([]string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
		"ringlog.bootstrap.user=admin:" + testPassword, "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256"}, settings...),
		kgo.SASL(scram.Auth{User: "admin", Pass: testPassword}.AsSha256Mechanism()))
	file := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(file, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=admin\nsasl.password="+testPassword), 0o600))
	s.environment = append(s.environment, "RINGLOG_COMMAND_CONFIG="+file)
	return s
}

func startSingle(t testing.TB, settings []string, options ...kgo.Opt) *single {
	var flags []string
	for _, setting := range append([]string{"offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"}, settings...) {
		flags = append(flags, "--set", setting)
	}
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: flags})
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))...)
	must(t, err)
	t.Cleanup(client.Close)
	return &single{broker, t, client, kadm.NewClient(client), []string{"RINGLOG_BROKERS=" + broker.Address, "RINGLOG_ADMIN=" + broker.AdminAddress}}
}

func (s *single) ui(page string) string { return "http://" + s.AdminAddress + "/ui/" + page }

func (s *single) addUser(name string) {
	s.t.Helper()
	altered, err := s.admin.AlterUserSCRAMs(s.t.Context(), nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: testPassword}})
	must(s.t, err)
	must(s.t, altered.Error())
}

// shell runs a command line in which ringlog addresses this broker, and returns its output.
func (s *single) shell(line string) string {
	s.t.Helper()
	return runShell(s.t, line, s.environment...)
}

func runShell(t testing.TB, line string, environment ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), "sh", "-ec", `ringlog() { "$0" "$@"; }; `+line, ringlogtest.Binary(t))
	command.Env = append(os.Environ(), environment...)
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", line, err, output)
	}
	return string(output)
}

// logIn replaces the browser's session on a console, whose address ends with /ui/.
func (b *browser) logIn(console, user string) {
	b.t.Helper()
	b.open(console + "login")
	b.fill("user", user, "password", testPassword)
	b.click("Log in")
	b.expect("User:" + user)
}

// command returns the command line under the page's first form, once it contains a text.
func (b *browser) command(text string) string {
	b.t.Helper()
	const shown = "document.querySelector('form .command code')?.textContent"
	b.await(shown + "?.includes(" + quoted(text) + ")")
	return b.value(shown)
}
