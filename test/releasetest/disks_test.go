package releasetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/disks"
)

// bulk is the content of the topic that moves: too much to copy in one step, but small in an archive.
var bulk = strings.Repeat(strings.Repeat("x", 99_999)+"\n", 30)

const moveRate = "replica.alter.log.dirs.io.max.bytes.per.second"

func twoDisks(dir string) string { return filepath.Join(dir, "a") + "," + filepath.Join(dir, "b") }

func (in operator) expectDisksInUse(want int) []disks.Disk {
	in.t.Helper()
	listed := decode[[]disks.Disk](in, "disk list --replicas")
	if len(listed) != want || slices.ContainsFunc(listed, func(d disks.Disk) bool { return d.State != "online" || len(d.Replicas) == 0 }) {
		in.t.Fatalf("want replicas on %d online disks: %+v", want, listed)
	}
	return listed
}

// diskWithoutBulk returns the disk that the topic can move to.
func (in installation) diskWithoutBulk() string {
	in.t.Helper()
	others := slices.DeleteFunc(in.expectDisksInUse(2), func(d disks.Disk) bool {
		return slices.ContainsFunc(d.Replicas, func(r disks.Replica) bool { return r.Topic == "bulk" })
	})
	if len(others) != 1 {
		in.t.Fatalf("%d disks lack the topic", len(others))
	}
	return others[0].Path
}

// files returns what matches the pattern in the logs directory of either disk.
func (in installation) files(pattern string) (paths []string) {
	for disk := range strings.SplitSeq(in.DataDirectory, ",") {
		matches, err := filepath.Glob(filepath.Join(disk, "logs", pattern))
		must(in.t, err)
		paths = append(paths, matches...)
	}
	return paths
}

// holds reports whether a file that matches the pattern contains the text.
func (in installation) holds(pattern, text string) bool {
	return slices.ContainsFunc(in.files(pattern), func(path string) bool {
		data, _ := os.ReadFile(path) // a directory holds nothing
		return bytes.Contains(data, []byte(text))
	})
}

// endDuringMove ends the broker while a move has copied a part of its log, right after a relaxed record was
// acknowledged. It repeats a kill until that record is only in the staging file, and returns the relaxed records.
func (in installation) endDuringMove(f standaloneFixture) string {
	in.client("", "topic create bulk")
	in.client(bulk, "produce bulk")
	in.client("", "topic create relaxed -c flush.messages=1000000")
	in.client("", "config set broker 1 "+moveRate+"=100000")
	var values []string
	for range 20 {
		producer := in.connect(kgo.ProducerLinger(0))
		var move kadm.AlterReplicaLogDirsReq
		move.Add(in.diskWithoutBulk(), kadm.TopicsSet{"bulk": {0: {}}})
		_, err := kadm.NewClient(producer).AlterAllReplicaLogDirs(in.t.Context(), move)
		must(in.t, err)
		await(in.t, "the move to copy something", func(context.Context) error {
			if !in.holds("*.future/*", bulk[:1000]) {
				return errors.New("there is no partial copy")
			}
			return nil
		})
		produce := func() {
			values = append(values, fmt.Sprintf("relaxed-%03d", len(values)))
			must(in.t, producer.ProduceSync(in.t.Context(), &kgo.Record{Topic: "relaxed", Value: []byte(values[len(values)-1])}).FirstErr())
		}
		for in.Metric("ringlog_engine_staged_appends_total") == 0 { // the first appends of a log are not staged
			produce()
		}
		produce()
		f.end(in)
		producer.Close()
		last := values[len(values)-1]
		staged := in.holds("*.stage", last) && !in.holds("*.journal", last) && !in.holds("*.spill", last) && !in.holds("*/*", last)
		in.t.Logf("only staged: %t; left of the move: %q", staged, in.files("*.future/*"))
		if f.name == "stopped" && len(in.files("*.stage")) == 0 || staged && in.holds("*.future/*", bulk[:1000]) {
			return fmt.Sprint("relaxed: ", values)
		}
		in.Restart()
	}
	in.t.Fatal("no kill left a partial copy and a record that is only staged")
	return ""
}

func (in installation) relaxedContents() string {
	return fmt.Sprint("relaxed: ", strings.Fields(in.client("", "consume relaxed --until end")))
}

// repeatMove checks that the interrupted move has lost nothing and left nothing, and that it succeeds now.
func (in installation) repeatMove() {
	expectBulk := func(when string) {
		if got := in.client("", "consume bulk --until end"); got != bulk {
			in.t.Errorf("%s the topic holds %d bytes that differ from the %d written", when, len(got), len(bulk))
		}
	}
	expectBulk("after the interrupted move")
	if !eventually(func() bool { return len(in.files("*.future")) == 0 }) {
		in.t.Errorf("the partial copy remains: %q", in.files("*.future"))
	}
	target := in.diskWithoutBulk()
	in.client("", "config set broker 1 --unset "+moveRate)
	in.client("", "disk move bulk --to "+target)
	if in.diskWithoutBulk() == target {
		in.t.Errorf("the topic is not on %s", target)
	}
	expectBulk("after the repeated move")
}
