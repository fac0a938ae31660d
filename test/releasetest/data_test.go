package releasetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ringlog/test/kit/testenv"
)

// populate writes a compacted topic, batches of every codec in two leader epochs, and group offsets.
func (in installation) populate() {
	in.client("", "topic create orders -p 2 -c segment.bytes=1048576")
	in.client("", "topic create table -c segment.bytes=1048576 -c cleanup.policy=compact -c segment.ms=200 -c min.cleanable.dirty.ratio=0.01")
	in.client("a:old\nb:kept\na:new\n", "produce table -k :")
	key := 0
	awaitCommand(in.t, "the compaction", func() error {
		key++
		in.client(fmt.Sprintf("%d:filler\n", key), "produce table -k :")
		if strings.Contains(in.client("", "consume table --until end"), "old") {
			return errors.New("the topic was not compacted")
		}
		return nil
	})
	for i, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		if i == 2 {
			in.Stop()
			in.Restart()
		}
		in.client(strings.Repeat("key:"+strings.Repeat(codec, 10)+"\n", 3), fmt.Sprintf("produce orders -k : -H h=v -p %d -c %s", i%2, codec))
	}
	in.client("", "group reset billing --topic orders --to 2 --execute")
}

// contents lists every record, committed offset and topic setting, one JSON value a line. It also lists the records of
// more topics.
func (in installation) contents(more ...string) []string {
	return slices.Concat(in.records(append([]string{"orders", "table"}, more...)...), in.describe("group describe billing"), in.describeTopics("orders", "table"))
}

// records returns a line for each field of each record of the topics, and one for the number of records in each
// partition. A line starts with the command that reads just its partition.
func (in operator) records(topics ...string) (lines []string) {
	counts := map[string]int{}
	for value := range strings.Lines(in.client("", "consume --isolation read_uncommitted --until end --json "+strings.Join(topics, " "))) {
		var at struct {
			Topic     string
			Partition int32
		}
		must(in.t, json.Unmarshal([]byte(value), &at))
		command := "consume " + at.Topic
		if at.Topic == "orders" { // the others have one partition
			command += fmt.Sprint(" -p ", at.Partition)
		}
		walkJSON(in.t, value, func(path, value string) {
			lines = append(lines, fmt.Sprintf("%s #%d %s=%s", command, counts[command], path, value))
		})
		counts[command]++
	}
	for command, n := range counts {
		lines = append(lines, fmt.Sprintf("%s: %d records", command, n))
	}
	return lines
}

// describe returns one line for each command, with the offsets, ids and settings that it prints.
func (in operator) describe(commands ...string) (lines []string) {
	for _, line := range commands {
		lines = append(lines, in.summarize(line, in.client("", line+" --json")))
	}
	return lines
}

// fields returns one line for each value that the commands print.
func (in operator) fields(commands ...string) (lines []string) {
	for _, line := range commands {
		seen := map[string]int{}
		walkJSON(in.t, in.client("", line+" --json"), func(path, value string) {
			lines = append(lines, fmt.Sprintf("%s #%d %s=%s", line, seen[path], path, value))
			seen[path]++
		})
	}
	return lines
}

// describeTopics returns what describe would for each topic, but runs only one command.
func (in operator) describeTopics(topics ...string) (lines []string) {
	for _, description := range decode[[]json.RawMessage](in, "topic describe "+strings.Join(topics, " ")) {
		var named struct{ Topic string }
		must(in.t, json.Unmarshal(description, &named))
		lines = append(lines, in.summarize("topic describe "+named.Topic, string(description)))
	}
	return lines
}

func (in operator) summarize(command, printed string) string {
	var values []string
	walkJSON(in.t, printed, func(path, value string) {
		switch filepath.Ext(path) {
		case ".committed", ".id", ".name", ".value", ".high_watermark":
			values = append(values, filepath.Ext(path)[1:]+"="+value)
		}
	})
	return command + ": " + strings.Join(values, " ")
}

// exercised reports whether a test goes on to restart and use a fixture after it has checked the contents. The quick
// tier does so with one fixture of each release, alternating between killed and stopped ones.
func exercised(release string, killed bool) bool {
	age := len(releases) - 1 - slices.Index(releases, release)
	return *record != "" || testenv.Volume(killed == (age%2 == 0), true)
}

func TestReleasedDataOpens(t *testing.T) {
	t.Parallel()
	for _, release := range guarded() {
		for _, f := range []standaloneFixture{{release, "stopped", installation.Stop}, {release, "killed", installation.Kill}} {
			t.Run(release+"/"+f.name, func(t *testing.T) {
				t.Parallel()
				if *record != "" {
					f.record(t)
				}
				f.open(t)
			})
		}
	}
}

// standaloneFixture is the data of one broker. From firstWithQueues on it has two disks, an interrupted move, a relaxed
// topic and a queue. From firstAtLevel4 on it has mountedFiles and, if killed, a staging file of full size.
// From firstAtLevel6 on it has dead jobs, and a retention setting that only ringlog.expiry remembers.
type standaloneFixture struct {
	release, name string
	end           func(installation)
}

func (f standaloneFixture) extended() bool  { return since(firstWithQueues, f.release) }
func (f standaloneFixture) archive() string { return baseline(f.release, f.name+".tar.gz") }
func (f standaloneFixture) listing() string { return baseline(f.release, f.name+".txt") }

func (f standaloneFixture) install(t *testing.T, flags ...string) (in installation, dir string) {
	dir = filepath.Join(t.TempDir(), "data")
	if since(firstAtLevel4, f.release) && f.name == "killed" {
		flags = append(flags, largeJournal)
	}
	if f.extended() {
		return installAt(t, binaryUnderTest(t), twoDisks(dir), flags...), dir
	}
	return installAt(t, binaryUnderTest(t), dir, flags...), dir
}

// mountedFiles is a line of ringlog.properties. Outside the image, only an operator adds it.
const mountedFiles = "mounted.files=true\n"

func readProperties(t *testing.T, dir string) (path, text string) {
	path = filepath.Join(dir, "a", "ringlog.properties")
	data, err := os.ReadFile(path)
	must(t, err)
	return path, string(data)
}

// A fixture is recorded with a configuration file that has keptRetention, and is opened without that file.
const keptRetention, keptRetentionValue = "log.cleaner.delete.retention.ms", "2592000000"

func (in operator) expectKeptRetention() {
	in.t.Helper()
	in.awaitOutput("cluster expiry --json", true, keptRetention)
	in.awaitOutput("topic describe table --all-configs --json", true, keptRetentionValue)
}

func (f standaloneFixture) record(t *testing.T) {
	config := filepath.Join(t.TempDir(), "server.properties")
	must(t, os.WriteFile(config, []byte(keptRetention+"="+keptRetentionValue+"\n"), 0o600))
	in, dir := f.install(t, "--config", config)
	in.Restart()
	in.Stop()
	path, properties := readProperties(t, dir)
	must(t, os.WriteFile(path, []byte(properties+mountedFiles), 0o600))
	in.Restart()
	in.populate()
	in.populateQueue()
	in.populateDeadJobs()
	lines := slices.Concat(in.contents(queueTopics...), in.queueSettings(), in.deadJobs(), in.recordBackOff())
	writeBaseline(t, f.listing(), append(lines, in.endDuringMove(f)))
	pack(t, f.archive(), dir, ".")
}

func (f standaloneFixture) open(t *testing.T) {
	in, dir := f.install(t)
	extract(t, f.archive(), dir)
	in.run("", "dump --verify --records --data-dir "+in.DataDirectory)
	f.check(in)
	if exercised(f.release, f.name == "killed") {
		in.Kill()
		f.check(in) // the second startup reads what the first one migrated
		if f.extended() {
			in.resumeQueue(f.listing())
			in.repeatMove()
		}
		if since(firstAtLevel6, f.release) {
			in.redriveDeadJobs()
		}
		if *record == "" {
			in.sendRejectedRequests()
			in.expectLevel(openedLevel(f.release), openedLevel(f.release) < levelMax)
		}
	}
	in.client("appended\n", "produce orders -p 0")
	if got := in.client("", "consume orders -p 0 --from 9 --until end"); got != "appended\n" {
		t.Errorf("offset 9 holds %q", got)
	}
	in.Stop()
	in.run("", "dump --verify --records --data-dir "+in.DataDirectory)
	if since(firstAtLevel4, f.release) {
		if _, properties := readProperties(t, dir); !strings.Contains(properties, mountedFiles) {
			t.Errorf("lost: %s", mountedFiles)
		}
	}
}

// check starts the broker and compares its contents with the listing.
func (f standaloneFixture) check(in installation) {
	in.Restart()
	if !f.extended() {
		expectContents(in.t, f.listing(), in.contents())
		return
	}
	present := slices.Concat(in.contents(queueTopics...), in.queueSettings(), []string{in.relaxedContents()})
	if since(firstAtLevel6, f.release) {
		present = append(present, in.deadJobs()...)
		in.expectKeptRetention()
	}
	expectContents(in.t, f.listing(), present)
}

// expectContents reports each line of a listing that is not present.
func expectContents(t *testing.T, listing string, present []string) {
	t.Helper()
	for _, line := range readBaseline(t, listing) {
		if !slices.Contains(present, line) && !strings.HasPrefix(line, dueNote) {
			t.Errorf("lost: %s", line)
		}
	}
}
