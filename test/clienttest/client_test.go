package clienttest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
)

var installed = flag.String("clients", "", "the directory where tools/install-clients.sh has put the clients")

const (
	noClients = "the real clients run with `make clients`, which installs them and names their directory"
	noClient  = "%s is not installed here; tools/install-clients.sh says which program is missing for it"
)

// patience bounds one program of a client: it is reached only when something hangs.
const patience = 3 * time.Minute

// client is one program that knows the commands of this package.
type client struct {
	name   string
	codecs []string // in which it writes
	run    []string // the program and its first arguments; paths begin at the directory of all clients
}

// allCodecs are those that Kafka has.
var allCodecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

var clients = []client{
	{"java", allCodecs, java("java", "Client")},
	{"java-2.8", allCodecs, java("java-2.8", "Client")},
	{"kafka-python", allCodecs, []string{"python/bin/python", "python/kafka_python.py"}},
	{"confluent-kafka", allCodecs, []string{"python/bin/python", "python/confluent.py"}},
	{"aiokafka", allCodecs, []string{"python/bin/python", "python/aio.py"}},
	{"kafkajs", allCodecs[:4], []string{"javascript/node", "javascript/kafkajs.js"}},
	{"sarama", allCodecs, []string{"go/sarama"}},
	{"kafka-go", allCodecs, []string{"go/segmentio"}},
}

// java runs a class with the libraries of one version of Kafka, in a small heap.
func java(version, class string) []string {
	return []string{version + "/java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dclient=" + version,
		"-cp", version + "/classes:" + version + "/lib/*", class}
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *onCluster || *rolling {
		os.Setenv("BROKER_COUNT", "3")
	}
	ringlogtest.Main(m)
}

// start returns a broker, or skips the test when no clients are installed.
func start(t *testing.T) *ringlogtest.Broker {
	if *installed == "" {
		t.Skip(noClients)
	}
	if *rolling {
		return startRollingCluster(t)
	}
	if *onCluster {
		return startFailingCluster(t)
	}
	return ringlogtest.Start(t, ringlogtest.Options{})
}

// outcome is how a client's program ended.
type outcome struct {
	output string // what it printed
	errors string // what it printed beside
	code   int
}

// requireClient skips the test when the client is not installed.
func requireClient(t *testing.T, program []string) {
	t.Helper()
	if *installed == "" {
		t.Skip(noClients)
	}
	if _, err := os.Stat(filepath.Join(*installed, program[0])); errors.Is(err, os.ErrNotExist) {
		t.Skipf(noClient, program[0])
	}
}

// run runs a client's program to its end. It skips the test when the client is not installed.
func run(t *testing.T, program []string, arguments ...string) outcome {
	t.Helper()
	requireClient(t, program)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	command := exec.CommandContext(ctx, "./"+program[0], append(program[1:len(program):len(program)], arguments...)...)
	var output, beside bytes.Buffer
	command.Dir, command.Stdout, command.Stderr = *installed, &output, &beside
	err := command.Run()
	if ctx.Err() != nil {
		t.Fatalf("%s %q did not end in %s:\n%s%s", program[0], arguments, patience, output.Bytes(), beside.Bytes())
	}
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) {
		t.Fatal(err)
	}
	return outcome{output.String(), beside.String(), command.ProcessState.ExitCode()}
}

// succeed is run for a program that has to end well. It returns what that printed.
func succeed(t *testing.T, program []string, arguments ...string) string {
	t.Helper()
	ended := run(t, program, arguments...)
	if ended.code != 0 {
		t.Fatalf("%s %q: exit code %d\n%s%s", program[0], arguments, ended.code, ended.output, ended.errors)
	}
	return ended.output
}

// createTopic creates a topic of four partitions.
func createTopic(t *testing.T, on *ringlogtest.Broker, name string) {
	t.Helper()
	command := exec.Command(ringlogtest.Binary(t), "topic", "create", name, "--partitions", "4", "--brokers", on.Address)
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatal(fmt.Errorf("%w: %s", err, output))
	}
}
