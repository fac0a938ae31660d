package releasetest

import (
	"fmt"
	"path/filepath"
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
	for _, line := range []string{"consume orders -p 0", "consume orders -p 1", "consume table"} {
		n := 0
		for value := range strings.Lines(in.client("", line+" --until end --json")) {
			walkJSON(in.t, value, func(path, value string) { lines = append(lines, fmt.Sprintf("%s #%d %s=%s", line, n, path, value)) })
			n++
		}
		lines = append(lines, fmt.Sprintf("%s: %d records", line, n))
	}
	return append(lines, in.describe("group describe billing", "topic describe orders", "topic describe table")...)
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
		if release != firstWithQueues {
			openReleasedData(t, release)
		}
	}
}

func openReleasedData(t *testing.T, release string) {
	for name, end := range map[string]func(installation){"stopped": installation.Stop, "killed": installation.Kill} {
		t.Run(release+"/"+name, func(t *testing.T) {
			archive, listing := baseline(release, name+".tar.gz"), baseline(release, name+".txt")
			if *record != "" {
				in := install(t)
				in.Restart()
				in.populate()
				writeBaseline(t, listing, in.contents())
				end(in)
				output(t, "", "tar", "-czSf", archive, "-C", in.DataDirectory, ".")
			}
			in := install(t)
			extract(t, archive, in.DataDirectory)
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
