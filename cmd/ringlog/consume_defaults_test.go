package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

// consumeSite is a topic of its own on a shared broker, and a protocol to consume it with.
type consumeSite struct {
	t       *testing.T
	address string
	// topic is also the name of the group, and the prefix of the queue's.
	topic, protocol string
}

// overBothProtocols runs each test once per protocol.
func overBothProtocols(t *testing.T, tests map[string]func(consumeSite)) {
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{Flags: []string{"--set", "group.initial.rebalance.delay.ms=0",
		"--set", "offsets.topic.num.partitions=1", "--set", "transaction.state.log.num.partitions=1", "--set", "group.share.min.record.lock.duration.ms=5000"}})
	for name, test := range tests {
		for protocol, flags := range map[string]string{"kafka": "", "native": " --protocol native --native-addr " + native} {
			t.Run(name+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				s := consumeSite{t, broker.Address, name + "-" + protocol, flags}
				s.run(exitOK, "", "topic create TOPIC -p 2")
				test(s)
			})
		}
	}
}

func (s consumeSite) arguments(line string) []string {
	if strings.HasPrefix(line, "consume ") {
		line += s.protocol
	}
	return strings.Fields(strings.ReplaceAll(line, "TOPIC", s.topic) + " --timeout 2m -b " + s.address)
}

func (s consumeSite) run(want exitCode, input, line string) (output, complaint string) {
	s.t.Helper()
	output, complaint, code := (script{}).execute(s.t, strings.NewReader(input), s.arguments(line)...)
	if code != want {
		s.t.Fatalf("%s: exit code %d, want %d\n%s", line, code, want, complaint)
	}
	return output, complaint
}

func (s consumeSite) expect(line, want string) {
	s.t.Helper()
	output, _ := s.run(exitOK, "", line)
	expect(s.t, line, output, want)
}

// start runs a command in the background. wait returns its exit code and standard error.
func (s consumeSite) start(output io.Writer, line string) (interrupt func(), wait func() (exitCode, string)) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	var complaint strings.Builder
	var code exitCode
	var running sync.WaitGroup
	running.Go(func() {
		code = run(ctx, environment{output: output, errorOutput: &complaint, environ: os.Environ(), variable: func(string) string { return "" }}, s.arguments(line))
	})
	s.t.Cleanup(running.Wait)
	return cancel, func() (exitCode, string) {
		running.Wait()
		if ctx.Err() == context.DeadlineExceeded {
			s.t.Fatalf("%s did not end", line)
		}
		return code, complaint.String()
	}
}

func (s consumeSite) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.address), kgo.DefaultProduceTopic(s.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s.check(err)
	s.t.Cleanup(client.Close)
	return client
}

func (s consumeSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// begin writes a record to partition 0 in a new transaction, and returns what ends that.
func (s consumeSite) begin(value string) (end func(kgo.TransactionEndTry)) {
	client := s.client(kgo.TransactionalID(s.topic+value), kgo.TransactionTimeout(patience))
	s.check(client.BeginTransaction())
	s.check(client.ProduceSync(s.t.Context(), kgo.StringRecord(value)).FirstErr())
	return func(how kgo.TransactionEndTry) { s.check(client.EndTransaction(s.t.Context(), how)) }
}

func numberLines(first, last int) string {
	var lines strings.Builder
	for i := first; i <= last; i++ {
		fmt.Fprintf(&lines, "%04d\n", i)
	}
	return lines.String()
}

func TestConsumeDefaults(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){
		"transactions": consumeHidesTransactions,
		"start":        consumeCommitsItsStart,
		"gap":          consumeReportsGaps,
		"ahead":        consumeRejectsOffsetPastEnd,
		"settings":     consumeAppliesClientFile,
	})
}

func consumeHidesTransactions(s consumeSite) {
	s.begin("aborted")(kgo.TryAbort)
	s.run(exitOK, "kept\n", "produce TOPIC -p 0")
	s.expect("consume TOPIC -n 1", "kept\n") // waits for the marker
	end := s.begin("open")
	s.run(exitOK, "later\n", "produce TOPIC -p 0")

	s.expect("consume TOPIC -u end -n 1", "kept\n") // needs nothing after the open transaction
	s.expect("consume TOPIC -u 3 -p 0 --search aborted", "")
	s.expect("consume TOPIC -f end -u end", "")
	s.expect("consume TOPIC -u end --isolation read_uncommitted", "aborted\nkept\nopen\nlater\n")
	end(kgo.TryCommit)
	s.expect("consume TOPIC -g TOPIC -n 3", "kept\nopen\nlater\n")

	s.expect("consume TOPIC -g TOPIC -u end", "")
	s.run(exitOK, "", "topic trim TOPIC --to end --yes")
	s.expect("consume TOPIC -g TOPIC -u end", "") // the deleted marker is no gap
}

func consumeCommitsItsStart(s consumeSite) {
	s.run(exitOK, "old\n", "produce TOPIC -p 1")
	s.expect("consume TOPIC -g TOPIC -f end -u end", "")
	s.run(exitOK, "meanwhile\n", "produce TOPIC -p 1")
	s.expect("consume TOPIC -g TOPIC -f end -u end", "meanwhile\n")

	// Only a member can commit while the group has one, which here reads another topic.
	s.run(exitOK, "", "topic create TOPIC-other")
	s.run(exitOK, "joined\n", "produce TOPIC-other")
	reader, writer := io.Pipe()
	interrupt, wait := s.start(writer, "consume TOPIC-other -g TOPIC-busy")
	_, err := reader.Read(make([]byte, 100))
	s.check(err)
	s.run(exitRefused, "", "consume TOPIC -g TOPIC-busy -f end -u end")
	s.expect("consume TOPIC -g TOPIC-busy -f -1 -n 1", "meanwhile\n")
	s.run(exitOK, "a\nb\n", "produce TOPIC -p 0")
	s.expect("consume TOPIC -g TOPIC-busy -f -1 -u end", "a\nb\n")
	interrupt()
	if code, complaint := wait(); code != exitOK {
		s.t.Errorf("exit code %d after an interrupt: %s", code, complaint)
	}
}

func consumeReportsGaps(s consumeSite) {
	s.run(exitOK, numberLines(0, 9), "produce TOPIC -p 0")
	s.expect("consume TOPIC -g TOPIC -n 2", numberLines(0, 1))
	s.run(exitOK, "", "topic trim TOPIC -p 0 --to 7 --yes")
	output, complaint := s.run(exitNotFound, "", "consume TOPIC -g TOPIC -u end")
	expect(s.t, "after the gap", output, numberLines(7, 9))
	requireAll(s.t, complaint, "offsets 2 to 6 of topic "+s.topic+", partition 0")

	for i, end := range []string{"", "-u end"} { // with nothing left to print
		s.run(exitOK, "lost\n", "produce TOPIC -p 0")
		s.run(exitOK, "", "topic trim TOPIC --to end --yes")
		_, complaint = s.run(exitNotFound, "", "consume TOPIC -g TOPIC "+end)
		requireAll(s.t, complaint, fmt.Sprintf("offsets %d to %[1]d", 10+i))
		s.expect("consume TOPIC -g TOPIC -u end", "")
	}
}

func consumeRejectsOffsetPastEnd(s consumeSite) {
	s.expect("consume TOPIC -g TOPIC -u end", "")
	var offsets kadm.Offsets
	offsets.AddOffset(s.topic, 0, 50, -1)
	s.check(kadm.NewClient(s.client()).CommitAllOffsets(s.t.Context(), s.topic, offsets))
	for _, end := range []string{"", "-u end"} {
		_, complaint := s.run(exitNotFound, "", "consume TOPIC -g TOPIC "+end)
		requireAll(s.t, complaint, "offset 50", "past the end")
	}
}

func consumeAppliesClientFile(s consumeSite) {
	path := filepath.Join(s.t.TempDir(), "consumer.properties")
	text := "group.id = " + s.topic + "\r\nisolation.level: read_uncommitted \r\nauto.offset.reset=latest\r\nsession.timeout.ms=45000\r\n"
	s.check(os.WriteFile(path, []byte(text), 0o600))
	s.run(exitOK, "old\n", "produce TOPIC -p 0 --command-config "+path)
	s.expect("consume TOPIC -u end --command-config "+path, "")
	end := s.begin("open")
	s.expect("consume TOPIC -u end --command-config "+path, "open\n")
	s.expect("consume TOPIC -u end --command-config "+path, "")
	s.expect("consume TOPIC -u end -X group.id= -f start --command-config "+path, "old\nopen\n")
	end(kgo.TryAbort)
	s.expect("consume TOPIC -u end --group= -X auto.offset.reset=earliest --isolation read_committed --command-config "+path, "old\n")
}
