package mirrortest

import (
	"fmt"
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

func TestQueueResumesAfterPromotion(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	target, west := standalone(t)
	const letters = "config set group mailer errors.deadletterqueue.topic.name=dlq.jobs"
	east.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
	east.Command(letters)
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

	west.Command("config set topic dlq.jobs errors.deadletterqueue.group.enable=true")
	west.Command(letters)
	west.Command("queue redrive mailer --execute")
	if got := west.Work(1, nil); got != "0/2" {
		t.Errorf("after a re-drive of the copied letter, the worker got %s", got)
	}
}

func TestQueueResumesAfterFailover(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	_, west := standalone(t)
	east.StartQueue()
	west.Copy(east)
	west.Until("the queue", func() error {
		if list := west.Command("queue list --json"); !strings.Contains(list, `"waiting": 5`) {
			return fmt.Errorf("the queues are %s", list)
		}
		return nil
	})
	source.Kill()
	west.Mirror("failover")
	west.FinishQueue()
}

func TestPromoteRejectsAQueueThatWouldSkipJobs(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.StartQueue()
	west.Copy(east, "--groups", "")
	west.AwaitEnd(Jobs, 8)
	west.Rejects("queue mailer has offsets in jobs", "promote")
	west.Command("queue reset mailer --topic jobs --to end --execute")
	west.Mirror("set", "--groups", Queue)
	west.Rejects("unfinished at the source", "promote")
	_, err := west.Admin.DeleteGroup(west.Ctx, Queue)
	west.Check(err)
	west.Mirror("promote")

	east.Work(5, nil)
	west.Rejects("group mailer had other offsets", "promote")
	west.Mirror("promote")
	east.AddJobs(0, 1)
	east.Client(kgo.ShareGroup(Queue), kgo.ConsumeTopics(Jobs)).PollFetches(east.Ctx)
	west.Rejects("group mailer still has members", "promote")
}
