package mirrortest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func expectNotes(s *Site, notes []string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(notes), text) {
			s.Errorf("the notes lack %q: %q", text, notes)
		}
	}
}

func awaitNote(s *Site, text string) {
	s.Helper()
	s.Until(text, func() error {
		if status, _ := s.Try("status"); !strings.Contains(fmt.Sprint(status), text) {
			return fmt.Errorf("the status is %v", status)
		}
		return nil
	})
}

func enableLetters(s *Site) {
	s.Command("config set topic dlq.jobs errors.deadletterqueue.group.enable=true")
	s.Command("config set group mailer errors.deadletterqueue.topic.name=dlq.jobs")
}

func awaitQueue(s *Site) {
	s.Until("the queue", func() error {
		if list := s.Command("queue list --json"); !strings.Contains(list, `"waiting": 5`) {
			return fmt.Errorf("the queues are %s", list)
		}
		return nil
	})
}

func TestQueueResumesAfterPromotion(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	target, west := standalone(t)
	east.CreateTopic("dlq.jobs", 1)
	enableLetters(east)
	east.Command("config set group unstarted share.auto.offset.reset=earliest")
	east.StartQueue()
	west.Copy(east)
	west.AwaitEnd("dlq.jobs", 1)
	expectNotes(west, west.Mirror("promote").Notes, "does not write its dead jobs to dlq.jobs")
	target.Kill()
	target.Restart()
	west.FinishQueue()
	expectNotes(west, west.Mirror("promote").Notes, "queue mailer keeps its own progress")
	expectNotes(west, []string{west.Command("config get group unstarted share.auto.offset.reset")}, "earliest")

	enableLetters(west)
	west.Command("queue redrive mailer --execute")
	if got := west.Work(1, nil); got != "0/2" {
		t.Errorf("after a re-drive of the copied letter, the worker got %s", got)
	}
}

func TestQueueResumesAfterFailover(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("dlq.jobs", 1)
	enableLetters(east)
	east.StartQueue()
	west.Copy(east)
	awaitQueue(west)
	awaitNote(west, "does not write its dead jobs")
	source.Kill()
	awaitNote(west, "are not followed")
	expectNotes(west, west.Mirror("failover").Mirrors[0].Notes, "does not write its dead jobs")
	west.FinishQueue()
}

func TestMirrorCopiesDeadJobsAndRinglogsDefaults(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic(jobs, 1)
	east.addJobs(0, 2)
	east.Command("consume jobs --queue mailer --ack reject --until end")
	west.Copy(east)
	west.AwaitEnd(jobs, 2)
	west.Mirror("promote")
	expectNotes(west, []string{west.Command("config list group mailer")}, "earliest", "read_committed", "1000")
	expectNotes(west, []string{west.Command("queue describe mailer")}, "in effect: start at earliest, read committed records, back off from 1s")
	west.Command("queue redrive mailer --execute")
	if got := west.Work(2, nil); got != "0/0 0/1" {
		t.Errorf("after a re-drive, the worker got %s", got)
	}
}

func TestFirstWorkerAfterPromotionDecidesTheDefaults(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic(jobs, 1)
	east.addJobs(0, 2)
	east.Command("queue reset unstarted --topic jobs --to start --execute")
	east.Command("queue reset mailer --topic jobs --to start --execute")
	west.Copy(east)
	west.Until("the queues", func() error {
		if list := west.Command("queue list --json"); strings.Count(list, `"defaults": "undecided"`) != 2 {
			return fmt.Errorf("the queues are %s", list)
		}
		return nil
	})
	east.Work(1, nil)
	atSource := east.Command("queue describe mailer")
	west.Mirror("promote")
	for queue, want := range map[string]string{
		"unstarted": "in effect: start at earliest, read committed records",
		"mailer":    regexp.MustCompile(`in effect: .*`).FindString(atSource),
	} {
		west.Command("consume jobs --until end --queue " + queue)
		if described := west.Command("queue describe " + queue); want == "" || !strings.Contains(described, want) {
			t.Errorf("want %q in %s", want, described)
		}
	}
}

func TestPromoteRejectsAQueueThatWouldSkipJobs(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.StartQueue()
	west.Copy(east, "--groups", "")
	west.AwaitEnd(jobs, 8)
	west.rejects("queue mailer has offsets in jobs", "promote")
	west.Command("queue reset mailer --topic jobs --to end --execute")
	west.Mirror("set", "--groups", queue)
	west.rejects("unfinished at the source", "promote")
	_, err := west.Admin.DeleteGroup(west.Ctx, queue)
	west.Check(err)
	west.Mirror("promote")

	east.Work(5, nil)
	west.rejects("group mailer had other offsets", "promote")
	west.Mirror("promote")
	east.addJobs(0, 1)
	east.Client(kgo.ShareGroup(queue), kgo.ConsumeTopics(jobs)).PollFetches(east.Ctx)
	west.rejects("group mailer still has members", "promote")
}

func TestRedriveThroughTwoMirrors(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	_, north := standalone(t)
	east.CreateTopic("dlq.jobs", 1)
	enableLetters(east)
	east.CreateTopic(jobs, 1) // leaves a letter of an earlier topic
	east.addJobs(0, 1)
	east.Command("config set group mailer share.auto.offset.reset=earliest")
	east.Work(1, map[int64]kgo.AckStatus{0: kgo.AckReject})
	west.Copy(east, "--topics", "dlq.jobs")
	west.AwaitEnd("dlq.jobs", 1)
	_, err := east.Admin.DeleteTopic(east.Ctx, jobs)
	east.Check(err)
	east.StartQueue()
	west.Mirror("set", "--topics", ".*")
	west.AwaitEnd("dlq.jobs", 2)
	awaitQueue(west)
	enableLetters(west)
	expectNotes(west, []string{west.Command("queue redrive mailer --json")}, `"redriven": 1`, `"expired": 1`)
	east.Work(5, nil)
	if notes := fmt.Sprint(west.Mirror("promote").Notes); strings.Contains(notes, "its own progress") {
		t.Errorf("a dry run has stopped the copy: %s", notes)
	}

	north.Copy(west)
	north.Mirror("promote")
	enableLetters(north)
	expectNotes(north, []string{north.Command("queue redrive mailer --execute --skip-expired --json")}, `"redriven": 1`, `"expired": 1`)
}

func TestPromoteRejectsAQueueThatMissedAReset(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.StartQueue()
	west.Copy(east)
	awaitQueue(west)
	west.Work(5, nil)
	east.Command("queue reset mailer --topic jobs --to start --execute")
	west.rejects("past 4 jobs that are unfinished at the source", "promote")
	east.Work(9, nil)
	west.Mirror("promote")
}
