package releasetest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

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
	lines = in.records("consume orders -p 0", "consume orders -p 1", "consume table")
	return append(lines, in.describe("group describe billing", "topic describe orders", "topic describe table")...)
}

// records returns a line for each field of each record that the commands print, and one for their number.
func (in operator) records(commands ...string) (lines []string) {
	for _, line := range commands {
		n := 0
		for value := range strings.Lines(in.client("", line+" --until end --json")) {
			walkJSON(in.t, value, func(path, value string) { lines = append(lines, fmt.Sprintf("%s #%d %s=%s", line, n, path, value)) })
			n++
		}
		lines = append(lines, fmt.Sprintf("%s: %d records", line, n))
	}
	return lines
}

// describe returns one line for each command, with the offsets, ids and settings that it prints.
func (in operator) describe(commands ...string) (lines []string) {
	for _, line := range commands {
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
// topic and a queue.
type standaloneFixture struct {
	release, name string
	end           func(installation)
}

func (f standaloneFixture) extended() bool  { return since(firstWithQueues, f.release) }
func (f standaloneFixture) archive() string { return baseline(f.release, f.name+".tar.gz") }
func (f standaloneFixture) listing() string { return baseline(f.release, f.name+".txt") }

func (f standaloneFixture) install(t *testing.T) (in installation, dir string) {
	dir = filepath.Join(t.TempDir(), "data")
	if f.extended() {
		return installAt(t, binaryUnderTest(t), twoDisks(dir)), dir
	}
	return installAt(t, binaryUnderTest(t), dir), dir
}

func (f standaloneFixture) record(t *testing.T) {
	in, dir := f.install(t)
	in.Restart()
	in.populate()
	in.populateQueue()
	lines := slices.Concat(in.contents(), in.queueContents(), in.recordBackOff())
	writeBaseline(t, f.listing(), append(lines, in.endDuringMove(f)))
	pack(t, f.archive(), dir, ".")
}

func (f standaloneFixture) open(t *testing.T) {
	in, dir := f.install(t)
	extract(t, f.archive(), dir)
	in.run("", "dump --verify --records --data-dir "+in.DataDirectory)
	for range 2 { // the second startup reads what the first one migrated
		in.Kill()
		in.Restart()
		present := in.contents()
		if f.extended() {
			present = slices.Concat(present, in.queueContents(), []string{in.relaxedContents()})
		}
		expectContents(t, f.listing(), present)
	}
	if f.extended() {
		in.resumeQueue(f.listing())
		in.repeatMove()
	}
	if *record == "" {
		in.sendRejectedRequests()
		in.expectLevel(max(levels[f.release], 1), false)
	}
	in.client("appended\n", "produce orders -p 0")
	if got := in.client("", "consume orders -p 0 --from 9 --until end"); got != "appended\n" {
		t.Errorf("offset 9 holds %q", got)
	}
	in.Stop()
	in.run("", "dump --verify --records --data-dir "+in.DataDirectory)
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
