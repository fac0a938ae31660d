package releasetest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func output(t *testing.T, input string, argv ...string) string {
	t.Helper()
	text, err := attempt(t, input, argv...)
	must(t, err)
	return text
}

// attempt returns a command's standard output. An error includes all that it printed.
func attempt(t *testing.T, input string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	var stderr bytes.Buffer
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Stdin, command.Stderr = strings.NewReader(input), &stderr
	text, err := command.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", argv, err, text, &stderr)
	}
	return string(text), err
}

// extract decompresses for tar, because the fixtures have gigabytes of zeros, on which gzip is slow.
func extract(t *testing.T, archive, dir string) {
	must(t, os.MkdirAll(dir, 0o700))
	compressed, err := os.ReadFile(archive)
	must(t, err)
	tar := exec.CommandContext(t.Context(), "tar", "-xof", "-", "-C", dir)
	tar.Stdin, err = gzip.NewReader(bytes.NewReader(compressed))
	must(t, err)
	if text, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", archive, err, text)
	}
}

func pack(t *testing.T, archive, dir string, names ...string) {
	output(t, "", append([]string{"tar", "-I", "gzip -9", "-cSf", archive, "--owner=0", "--group=0", "-C", dir}, names...)...)
}

// eventually polls until done returns true or the wait times out.
func eventually(done func() bool) bool {
	for deadline := time.Now().Add(devcluster.Timeout); !done(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// await polls until check returns nil, and ends the test with its last error otherwise.
func await(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	must(t, devcluster.Await(t.Context(), what, check))
}

// awaitCommand is await for a check that launches a process. It backs off sooner, because each attempt is expensive.
func awaitCommand(t *testing.T, what string, check func() error) {
	t.Helper()
	var pause time.Duration
	await(t, what, func(ctx context.Context) error {
		_ = pacing.Sleep(ctx, pause) // await notices the end of the test
		pause = min(2*pause+200*time.Millisecond, 2*time.Second)
		return check()
	})
}

// operator reaches brokers through the command line of one binary and through their other listeners.
type operator struct {
	t                                    *testing.T
	binary, brokers, admin, native, http string
}

func operate(t *testing.T, binary string, node *devcluster.Node) operator {
	return operator{t: t, binary: binary, brokers: node.Kafka, admin: node.Admin, native: node.Native}
}

func (in operator) run(input, line string) string {
	in.t.Helper()
	return output(in.t, input, append([]string{in.binary}, strings.Fields(line)...)...)
}

func (in operator) tryClient(input, line string) (string, error) {
	return attempt(in.t, input, append(append([]string{in.binary}, strings.Fields(line)...), "--timeout", "3m", "--brokers", in.brokers)...)
}

func (in operator) client(input, line string) string {
	in.t.Helper()
	text, err := in.tryClient(input, line)
	must(in.t, err)
	return text
}

// decode runs a command with --json.
func decode[T any](in operator, line string) (result T) {
	in.t.Helper()
	must(in.t, json.Unmarshal([]byte(in.client("", line+" --json")), &result))
	return result
}

func (in operator) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(in.brokers), kgo.MetadataMinAge(50*time.Millisecond))...)
	must(in.t, err)
	in.t.Cleanup(client.Close)
	return client
}

// awaitOutput repeats a command until it prints want, and succeeds or fails as given. It returns the last output.
func (in operator) awaitOutput(line string, succeeds bool, want string) (text string) {
	in.t.Helper()
	awaitCommand(in.t, want, func() (err error) {
		if text, err = in.tryClient("", line); err != nil {
			text = err.Error()
		}
		if (err == nil) != succeeds || !strings.Contains(text, want) {
			return fmt.Errorf("%s: %s", line, text)
		}
		return nil
	})
	return text
}

// finalize retries, because a member that a busy machine stalls counts as unreachable.
func (in operator) finalize() {
	in.t.Helper()
	in.awaitOutput("cluster upgrade finalize", true, "feature level")
}

// expectLevel waits for a healthy cluster and checks what `cluster status` says about its feature level.
func (in operator) expectLevel(level int16, pending bool) (status clusterstatus.Status) {
	in.t.Helper()
	awaitCommand(in.t, "a healthy cluster", func() error {
		text, err := in.tryClient("", "cluster status --json")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &status)
	})
	if status.FeatureLevel != level || status.FinalizationPending != pending {
		in.t.Fatalf("feature level %d, pending %t; want %d, %t", status.FeatureLevel, status.FinalizationPending, level, pending)
	}
	return status
}

// timeless keeps fixtures from expiring with the date, and small.
var timeless = []string{"log.retention.ms=-1", "offsets.retention.minutes=50000000", "offsets.topic.num.partitions=2", "log.cleaner.backoff.ms=300",
	"journal-bytes=1MiB", "profiling=true", "metrics-partitions-max=10", "lag-interval-ms=500"}

// largeJournal has room for many large frames, and gives the staging file its full size.
const largeJournal = "--journal-bytes=32MiB"

// installation is a binary and its standalone broker.
type installation struct {
	*ringlogtest.Broker
	operator
}

func install(t *testing.T) installation { return installAt(t, binaryUnderTest(t), "") }

// installAt uses a new data directory if dir is empty.
func installAt(t *testing.T, binary, dir string, flags ...string) installation {
	for _, setting := range timeless {
		flags = append(flags, "--set", setting)
	}
	flags = append([]string{"--journal-bytes", "1MiB"}, flags...) // the caller's flag overrides it
	ports := porttest.Take(t, 2)
	native, http := fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
	if flags = append(flags, "--native-addr", native); !strings.Contains(binary, firstClustered) {
		flags = append(flags, "--http-addr", http)
	}
	broker := ringlogtest.New(t, ringlogtest.Options{Binary: binary, DataDirectory: dir, Flags: flags})
	return installation{broker, operator{t, binary, broker.Address, broker.AdminAddress, native, http}}
}
