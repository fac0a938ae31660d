package releasetest

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/internal/testkit/ringlogtest"
)

var record = flag.String("record", "", "checkout of a release to record the baselines from")

func TestMain(m *testing.M) { ringlogtest.Main(m) }

func sourceDir() string { return cmp.Or(*record, "../../..") }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func output(t *testing.T, input string, argv ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	command := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	command.Stdin, command.Stderr = strings.NewReader(input), &stderr
	text, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", argv, err, text, &stderr)
	}
	return string(text)
}

// installation is a binary and its broker: of this tree, or of the release being recorded.
type installation struct {
	*ringlogtest.Broker
	t      *testing.T
	binary string
}

func install(t *testing.T) installation {
	binary := ringlogtest.Binary(t)
	if *record != "" {
		binary = filepath.Join(t.TempDir(), "ringlog")
		output(t, "", "go", "build", "-C", *record, "-o", binary, "./cmd/ringlog")
	}
	flags := "--set offsets.topic.num.partitions=2 --set log.cleaner.backoff.ms=100 --set log.retention.ms=-1 --profiling " +
		"--set offsets.retention.minutes=50000000 --metrics-partitions-max 10 --lag-interval-ms 100 --journal-bytes 1MiB"
	return installation{ringlogtest.New(t, ringlogtest.Options{Binary: binary, Flags: strings.Fields(flags)}), t, binary}
}

func (in installation) run(input, line string) string {
	in.t.Helper()
	return output(in.t, input, append([]string{in.binary}, strings.Fields(line)...)...)
}

func (in installation) client(input, line string) string {
	in.t.Helper()
	return in.run(input, line+" --timeout 3m --brokers "+in.Address)
}

// eventually polls until done returns true or a minute has passed.
func eventually(done func() bool) bool {
	for deadline := time.Now().Add(time.Minute); !done(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// populate writes a compacted topic, batches of every codec in two leader epochs, and group offsets.
func (in installation) populate() {
	in.client("", "topic create orders -p 2 -c segment.bytes=1048576")
	in.client("", "topic create table -c segment.bytes=1048576 -c cleanup.policy=compact -c segment.ms=200 -c min.cleanable.dirty.ratio=0.01")
	in.client("a:old\nb:kept\na:new\n", "produce table -k :")
	key := 0
	if !eventually(func() bool {
		key++
		in.client(fmt.Sprintf("%d:filler\n", key), "produce table -k :")
		return !strings.Contains(in.client("", "consume table --until end"), "old")
	}) {
		in.t.Fatal("the topic was not compacted")
	}
	for i, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		if i == 2 {
			in.Stop()
			in.Restart()
		}
		in.client(strings.Repeat("key:"+strings.Repeat(codec, 10)+"\n", 3), fmt.Sprintf("produce orders -k : -H h=v -p %d -c %s", i%2, codec))
	}
	in.client("", "group reset billing --topic orders --to 2 --execute")
}

// contents lists every record, committed offset and topic setting, one JSON value a line.
func (in installation) contents() (lines []string) {
	for _, line := range []string{"consume orders -p 0", "consume orders -p 1", "consume table"} {
		n := 0
		for value := range strings.Lines(in.client("", line+" --until end --json")) {
			walkJSON(in.t, value, func(path, value string) { lines = append(lines, fmt.Sprintf("%s #%d %s=%s", line, n, path, value)) })
			n++
		}
		lines = append(lines, fmt.Sprintf("%s: %d records", line, n))
	}
	for _, line := range []string{"group describe billing", "topic describe orders", "topic describe table"} {
		var values []string
		walkJSON(in.t, in.client("", line+" --json"), func(path, value string) {
			switch filepath.Ext(path) {
			case ".committed", ".id", ".name", ".value", ".high_watermark":
				values = append(values, filepath.Ext(path)[1:]+"="+value)
			}
		})
		lines = append(lines, line+": "+strings.Join(values, " "))
	}
	return lines
}

func TestReleasedDataOpens(t *testing.T) {
	for name, end := range map[string]func(installation){"stopped": installation.Stop, "killed": installation.Kill} {
		t.Run(name, func(t *testing.T) {
			archive, listing := "testdata/"+name+".tar.gz", "testdata/"+name+".txt"
			if *record != "" {
				in := install(t)
				in.Restart()
				in.populate()
				writeBaseline(t, listing, in.contents())
				end(in)
				output(t, "", "tar", "-czSf", archive, "-C", in.DataDirectory, ".")
			}
			in := install(t)
			must(t, os.Mkdir(in.DataDirectory, 0o700))
			output(t, "", "tar", "-xzof", archive, "-C", in.DataDirectory)
			in.run("", "dump --verify --records --data-dir "+in.DataDirectory)
			for range 2 { // the second startup reads what the first one migrated
				in.Kill()
				in.Restart()
				for _, line := range missing(t, listing, in.contents()) {
					t.Errorf("lost: %s", line)
				}
			}
			in.client("appended\n", "produce orders -p 0")
			if got := in.client("", "consume orders -p 0 --from 9 --until end"); got != "appended\n" {
				t.Errorf("offset 9 holds %q", got)
			}
			in.Stop()
			in.run("", "dump --verify --records --data-dir "+in.DataDirectory)
		})
	}
}
