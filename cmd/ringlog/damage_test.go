package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ringlog/admin/doctor"
	"ringlog/engine/segment"
	"ringlog/record"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
)

// rot overwrites four bytes in the middle of a stopped broker's first segment.
func rot(t *testing.T, dataDirectory string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(server.LogsDirectory(dataDirectory), "*", "*"+segment.LogSuffix))
	if err != nil || len(segments) < 2 {
		t.Fatalf("%d segments, %v: the first of them is to be sealed", len(segments), err)
	}
	file, err := os.OpenFile(slices.Min(segments), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt([]byte("rot!"), 500_000); err != nil {
		t.Fatal(err)
	}
}

// TestDamagedRecordsAreNamed: a consumer prints what lies before them and says where it stopped and how to go on, and doctor
// calls the broker damaged, although that serves everything else.
func TestDamagedRecordsAreNamed(t *testing.T) {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, s, "", "topic", "create", "events", "--config", "segment.bytes=1048576")
	succeed(t, s, strings.Repeat(strings.Repeat("a line that fills a segment ", 10)+"\n", 10_000), "produce", "events", "--batch-bytes", "10000")
	broker.Stop()
	rot(t, broker.DataDirectory)
	broker.Restart()

	output, complaint, code := s.execute(t, strings.NewReader(""), "consume", "events", "--until", "end")
	stopped := strings.Count(output, "\n")
	if code != exitDamaged || stopped == 0 {
		t.Fatalf("exit code %d after %d records: %s", code, stopped, complaint)
	}
	requireAll(t, complaint, fmt.Sprintf(`partition 0 of topic "events" is damaged at offset %d:`, stopped), "ringlog cluster status", "ringlog consume events --partition 0 --from ")
	behind := strconv.Itoa(stopped + 1000)
	if output := succeed(t, s, "", "consume", "events", "--from", behind, "--until", "end"); strings.Count(output, "\n") != 9000-stopped {
		t.Errorf("%d records from offset %s on", strings.Count(output, "\n"), behind)
	}

	report, code := examined(t, "--data-dir", broker.DataDirectory, "--kafka-addr", broker.Address, "--admin-addr", broker.AdminAddress)
	if f := finding(t, report, "health"); f.Level != doctor.Error || !strings.Contains(f.Seen, "1 stored range(s) are damaged") || code != exitErrors {
		t.Errorf("exit code %d, %+v", code, f)
	}
	for source, flags := range map[string][]string{
		"the Kafka port": {"--kafka-addr", broker.Address, "--admin-addr", "off"},
		"/healthz":       {"--kafka-addr", "127.0.0.1:0", "--admin-addr", broker.AdminAddress},
	} {
		report, _ := examined(t, append(flags, "--data-dir", broker.DataDirectory)...)
		if !slices.ContainsFunc(report.Facts.Broker.Problems, func(p doctor.Problem) bool { return p.Critical }) {
			t.Errorf("through %s alone, doctor finds %+v", source, report.Facts.Broker)
		}
	}
}

func TestQueueWorkerFailsAtACorruptBatch(t *testing.T) {
	t.Parallel()
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{Flags: []string{"--set", "offsets.topic.num.partitions=1"}})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, s, "", "topic", "create", "events", "--config", "segment.bytes=1048576")
	succeed(t, s, strings.Repeat(strings.Repeat("x", 20_000)+"\n", 150), "produce", "events", "--batch-bytes", "30000")
	broker.Stop()
	rot(t, broker.DataDirectory)
	broker.Restart()

	intact, _, _ := s.execute(t, strings.NewReader(""), "consume", "events", "--until", "end")
	for queue, flags := range map[string][]string{"until": {"--until", "end"}, "endless": nil, "native": {"--protocol", "native", "--native-addr", native}} {
		output, complaint, code := s.execute(t, strings.NewReader(""), append([]string{"consume", "events", "--queue", queue}, flags...)...)
		complete := output == intact || queue == "native" && strings.HasPrefix(intact, output) // that worker gives back what it has prefetched
		if code != exitDamaged || !complete || intact == "" || !strings.Contains(complaint, "corrupt") {
			t.Errorf("%s: exit code %d after %d of %d bytes: %s", queue, code, len(output), len(intact), complaint)
		}
		description := succeed(t, s, "", "queue", "describe", queue, "--json")
		requireAll(t, description, fmt.Sprintf(`"waiting": %d`, 150-strings.Count(output, "\n")), `"dead": 0`)
	}
}

// TestVerifyNamesWhatAStartFences: without a journal a killed broker leaves a segment whose end only the segment itself knows. Whoever looks at
// it without a broker names the range that the next start fences, before that start and after it. With a journal it is that which goes on
// behind the last batch that was written straight to the segment.
func TestVerifyNamesWhatAStartFences(t *testing.T) {
	small := strings.Repeat("a line that is stored\n", 20_000)
	large := strings.Repeat(strings.Repeat("x", 70_000)+"\n", 10) // each passes the journal by
	for name, test := range map[string]struct {
		at      int // in the batch
		batch   int // the how manieth, or the last one
		lines   string
		bytes   int // of each batch at most
		journal string
	}{
		"a base offset":                {6, 10, small, 10_000, "0"},
		"a length":                     {10, 10, small, 10_000, "0"},
		"a record":                     {100, 10, small, 10_000, "0"},
		"a record, before the journal": {100, 100, large, 100_000, "1MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--journal-bytes", test.journal}})
			s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
			succeed(t, s, "", "topic", "create", "events")
			succeed(t, s, test.lines, "produce", "events", "--batch-bytes", strconv.Itoa(test.bytes))
			succeed(t, s, "a line of its own\n", "produce", "events")
			broker.Kill()
			segments, err := filepath.Glob(filepath.Join(server.LogsDirectory(broker.DataDirectory), "*", "*"+segment.LogSuffix))
			if err != nil || len(segments) != 1 {
				t.Fatalf("%d segments, %v", len(segments), err)
			}
			content, err := os.ReadFile(segments[0])
			if err != nil {
				t.Fatal(err)
			}
			rest := content
			var batch record.Batch
			for n := 0; n < test.batch && err == nil; n++ {
				var next record.Batch
				if next, rest, err = record.Next(rest); err == nil {
					batch = next
				}
			}
			if batch == nil {
				t.Fatalf("there is no batch in %s: %v", segments[0], err)
			}
			from, to := batch.BaseOffset(), batch.LastOffset()
			batch[test.at] ^= 0x10
			if err := os.WriteFile(segments[0], content, 0o600); err != nil {
				t.Fatal(err)
			}
			verify := func() {
				t.Helper()
				output, _, code := s.execute(t, strings.NewReader(""), "dump", "--verify", "--data-dir", broker.DataDirectory)
				if code != exitDamaged || strings.Count(output, "DAMAGE") != 1 {
					t.Errorf("exit code %d: %s", code, output)
				}
				requireAll(t, output, fmt.Sprintf("offsets %d to %d:", from, to))
			}
			verify()
			broker.Restart()
			requireAll(t, broker.Log(), fmt.Sprintf("from=%d to=%d ", from, to))
			broker.Kill()
			verify()
		})
	}
}

// TestAPartitionWhoseEndIsGoneCanBeSaved: nothing tells what lay behind the damage, so the partition is offline; and client and log
// both say how its operator gets from there to what is left.
func TestAPartitionWhoseEndIsGoneCanBeSaved(t *testing.T) {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, s, "", "topic", "create", "events")
	succeed(t, s, strings.Repeat("a line that is stored\n", 10_000), "produce", "events", "--batch-bytes", "10000")
	broker.Stop()
	segments, err := filepath.Glob(filepath.Join(server.LogsDirectory(broker.DataDirectory), "*", "*"+segment.LogSuffix))
	if err != nil || len(segments) != 1 {
		t.Fatalf("%d segments, %v", len(segments), err)
	}
	if err := os.Truncate(segments[0], 100_000); err != nil {
		t.Fatal(err)
	}
	broker.Launch() // it never calls itself healthy

	complaint := refusedUntilTimeout(t, s, "", "consume", "events", "--until", "end", "--wait", patience.String())
	requireAll(t, complaint, "Disk error when trying to access log file on the disk (KAFKA_STORAGE_ERROR)\n", "the broker's log says why", "ringlog dump --verify --live", "/healthz")
	requireAll(t, broker.Log(), "a partition is damaged and offline", "ringlog cluster accept-loss events", segment.LogSuffix+" at byte ")
	if got := strings.Count(broker.Log(), "a partition is damaged and offline"); got != 1 {
		t.Errorf("%d lines say that the partition is offline:\n%s", got, broker.Log())
	}
	if strings.Contains(broker.Log(), "orphaned log") {
		t.Errorf("a log that is offline is said to belong to no topic:\n%s", broker.Log())
	}
	if described := succeed(t, s, "", "topic", "describe", "events"); strings.Count(described, "Disk error") != 1 || strings.Contains(described, `"`) {
		t.Errorf("a partition that is offline is described so:\n%s", described)
	}

	left := succeed(t, s, "", "dump", "events-0", "--records", "--live", "--json", "--data-dir", broker.DataDirectory)
	succeed(t, s, "", "topic", "create", "saved")
	succeed(t, s, left, "produce", "saved", "--input", "json")
	saved := strings.Count(succeed(t, s, "", "consume", "saved", "--until", "end"), "a line that is stored\n")
	if saved == 0 || saved != strings.Count(left, "\n") {
		t.Errorf("%d records are saved of %d", saved, strings.Count(left, "\n"))
	}
	succeed(t, s, "", "cluster", "accept-loss", "events", "--yes")
	succeed(t, s, "a line\n", "produce", "events")
	if got := strings.Count(succeed(t, s, "", "consume", "events", "--until", "end"), "\n"); got != saved+1 {
		t.Errorf("%d records are served after the loss was accepted, want %d", got, saved+1)
	}
}
