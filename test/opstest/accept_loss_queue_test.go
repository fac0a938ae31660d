package opstest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/queueadmin"
)

func TestQueueCountsTheKnownJobsOfALostLog(t *testing.T) {
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	policies := []string{"delete", "compact"} // also the names of the topics and queues
	var committed kadm.Offsets
	for _, name := range policies {
		s.run("topic create "+name+" -p 1 --config cleanup.policy="+name, "")
		s.run("config set group "+name+" share.auto.offset.reset=earliest", "")
		s.produceToEach(name, 1, "finished")
		s.run("consume "+name+" --count 1 --queue "+name, "finished")
		s.run("queue reset idle-"+name+" --topic "+name+" --to start --execute", "")
		s.produceToEach(name, 1, "a")
		s.produceToEach(name, 1, "b")
		committed.AddOffset(name, 0, 3, -1)
	}
	must(t, kadm.NewClient(s.client()).CommitAllOffsets(t.Context(), "witness", committed))
	must(t, n.Stop())
	for _, name := range policies {
		must(t, os.RemoveAll(filepath.Dir(segmentFiles(t, name, n.DataDir)[0])))
	}
	must(t, s.Start(t.Context()))
	s.eventually("cluster accept-loss --dry-run", "(at least 3)")
	s.run("cluster accept-loss --yes", "Brought back 2")
	for _, name := range policies {
		s.produceToEach(name, 1, "new")
		s.run("consume "+name+" --count 1 --queue "+name, "new")
		if lost := runJSON[[]queueadmin.Queue](s, "queue describe "+name)[0].Lost; lost != 2 {
			t.Errorf("%s: %d jobs are lost, want 2", name, lost)
		}
	}
	expectLost := func(queue string, want int64) {
		t.Helper()
		if lost := runJSON[[]queueadmin.Queue](s, "queue describe "+queue)[0].Lost; lost != want {
			t.Errorf("%s: %d jobs are lost, want %d", queue, lost, want)
		}
	}
	var trim kadm.Offsets
	trim.AddOffset("delete", 0, 1e9, -1)
	trimmed, err := kadm.NewClient(s.client()).DeleteRecords(t.Context(), trim)
	must(t, errors.Join(err, trimmed.Error()))
	expectLost("idle-delete", 3)
	s.run("consume delete --count 1 --queue idle-delete", "new")
	expectLost("idle-delete", 3)

	must(t, n.Stop())
	must(t, errors.Join(os.RemoveAll(filepath.Dir(segmentFiles(t, "compact", n.DataDir)[0])), s.Start(t.Context())))
	s.eventually("cluster accept-loss --dry-run", "(at least 1000000001)")
	s.run("cluster accept-loss --yes", "Brought back 1")
	s.produceToEach("compact", 1, "newest")
	s.run("consume compact --count 1 --queue idle-compact", "newest")
	expectLost("idle-compact", 4)
}

func TestQueueSkipsNothingAfterItsStateWasLost(t *testing.T) {
	t.Parallel()
	const queue = "bp" // in partition 0 of 3 or 50
	for _, loss := range []string{"log", "disk"} {
		t.Run(loss, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, false)
			s.createTopic("t", 1)
			s.produceToEach("t", 1, "job-1")
			for _, group := range []string{queue, "unrecorded", "late", "later"} {
				s.run("config set group "+group+" share.auto.offset.reset=latest", "")
			}
			s.run("consume t --queue other --until end", "")
			s.run("disk move __consumer_offsets --to "+dirs[1], "") // away from the metadata
			must(t, n.Stop())
			log := filepath.Dir(segmentFiles(t, "__consumer_offsets", dirs...)[0])
			disk := filepath.Dir(filepath.Dir(log))
			must(t, errors.Join(os.CopyFS(disk+".old", os.DirFS(disk)), s.Start(t.Context())))
			s.run("queue reset "+queue+" --topic t --to start --execute", "")
			must(t, n.Stop())
			if loss == "log" {
				must(t, errors.Join(os.RemoveAll(log), s.Start(t.Context())))
				s.eventually("cluster accept-loss --yes", "Brought back")
			} else {
				must(t, errors.Join(os.RemoveAll(disk), os.Rename(disk+".old", disk)))
				s.onHost("disk", "accept", disk)
				must(t, s.Start(t.Context()))
			}
			must(t, errors.Join(n.Stop(), s.Start(t.Context())))
			if loss == "log" {
				s.run("topic delete t --yes", "") // which removes the record of the start
				s.run("topic create t -p 1", "")
				s.produceToEach("t", 1, "job-2")
				s.run("consume t --until end --queue "+queue, "job-2")
				return
			}
			s.run("consume t --until end --queue unrecorded", "job-1")
			long := time.Now().AddDate(0, 0, -8)
			must(t, errors.Join(n.Stop(), os.Chtimes(filepath.Join(disk, "ringlog.accepted"), long, long), s.Start(t.Context())))
			s.run("consume t --until end --queue late", "job-1")
			s.run(fmt.Sprint("config set broker all ringlog.queue.losses.checked.at.ms=", time.Now().UnixMilli()), "")
			s.run("consume t --until end --queue "+queue, "job-1")
			if output := s.run("consume t --until end --queue later", ""); strings.Contains(output, "job-1") {
				t.Error("a new queue ignores latest")
			}
		})
	}
}
