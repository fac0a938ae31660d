package opstest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// createOn creates a topic with one partition and a minimum ISR of 1.
func (s *site) createOn(topic string, replicas ...int32) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}},
	}}
	response, err := request.RequestWith(s.t.Context(), s.client())
	if must(s.t, err); response.Topics[0].ErrorCode != 0 {
		s.t.Fatalf("creating %s: %+v", topic, response.Topics[0])
	}
}

// writeMark writes the record "<WORD TOPIC>" to each topic.
func (s *site) writeMark(word string, topics ...string) {
	client := s.client()
	defer client.Close()
	for _, topic := range topics {
		must(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "<%s %s>", word, topic)}).FirstErr())
	}
}

// awaitSalvaged waits until the salvage files in a directory hold exactly these records of writeMark.
func (s *site) awaitSalvaged(dir string, want ...string) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "salvage", func(context.Context) error {
		var got []string
		files, _ := filepath.Glob(filepath.Join(dir, "logs", "*.salvage", "*.log"))
		for _, file := range files {
			output, _ := s.exec([]string{s.argv("")[0], "dump", file, "--records", "--live"})
			for _, part := range strings.Split(output, "<")[1:] {
				got = append(got, part[:strings.IndexByte(part, '>')])
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s has salvage with %q, want %q", dir, got, want)
		}
		return nil
	}))
}

func TestReplacedAndRemovedLogsAreSalvaged(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	first, second := s.Nodes[0], s.Nodes[1]
	dirs := []string{first.DataDir, first.DataDir + "b"}
	setDisks(first, dirs...)
	must(t, s.Start(t.Context()))
	s.run("config set broker 1 cordoned.log.dirs="+dirs[0], "")
	lost := []string{"recreated", "refilled", "removed"}
	for _, topic := range lost {
		s.createOn(topic, 1, 2)
	}
	s.createOn("intact", 1, 3)
	s.writeMark("shared", append(lost, "intact")...)
	must(t, second.Stop())
	s.writeMark("only", lost...)

	first.Kill() // its newest records are only in the commit journal
	manifests, _ := filepath.Glob(filepath.Join(dirs[1], "logs", "*", "log.meta"))
	for _, path := range manifests {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte("refilled-0")) || bytes.Contains(content, []byte("intact-0")) {
			must(t, os.Remove(path))
		}
	}
	must(t, second.Start(t.Context()))
	s.eventually("cluster status", " 3 offline")
	s.run("cluster elect --unclean "+strings.Join(lost, " "), "may be lost")
	s.writeMark("new", lost...)
	s.assign("removed", 2)
	s.run("topic delete recreated --yes", "")
	s.createOn("recreated", 2, 3)

	must(t, first.Start(t.Context()))
	s.awaitSalvaged(dirs[1], "only refilled", "only removed")
	must(t, s.AwaitInSync(t.Context()))

	s.run("config set broker 1 cordoned.log.dirs=", "")
	s.run("disk drain --broker 1 "+dirs[1], "")
	if left, _ := filepath.Glob(filepath.Join(dirs[1], "logs", "*.salvage")); left != nil {
		t.Fatalf("the drained disk still has %s", left)
	}
	s.awaitSalvaged(dirs[0], "only refilled", "only removed")

	first.Kill()
	s.run("topic delete removed --yes", "") // broker 1 has no replica of it, so it gets no tombstone
	must(t, first.Start(t.Context()))
	s.awaitSalvaged(dirs[0], "only refilled")
	s.run("config set broker 1 ringlog.salvage.retention.ms=1ms", "")
	s.awaitSalvaged(dirs[0])

	must(t, first.Stop())
	must(t, os.Rename(dirs[1], dirs[1]+".unmounted"))
	must(t, first.Start(t.Context()))
	s.fails(s.argv("cluster decommission 1"), "may hold salvage")
	must(t, first.Stop())
	s.eventually("cluster decommission 1 --dry-run", "cannot be checked for salvage")
	s.eventually("cluster decommission 1", "was removed")
}
