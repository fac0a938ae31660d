package queuetest

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
)

func (s site) awaitMetric(q *queue, line string) {
	q.Helper()
	line = strings.ReplaceAll(line, "NAME", q.name)
	check(q, devcluster.Await(q.Context(), line, func(context.Context) error { return s.hasMetric(line + "\n") }))
}

func (s site) testRetentionOfDeadJobs(t *testing.T) {
	q := s.newQueue(t, "aged", 1)
	q.produce(strings.Fields(strings.Repeat("job ", 10))...)
	s.rejectAll(q)
	wantText(t, q.run("queue redrive NAME"), "aged 0 0-9 1 rejected broken", "dlq.aged 10 0 0 0 0")
	q.run("topic trim NAME --to 4 --yes")
	wantText(t, q.run("queue describe NAME --json"), `"dead": 6, "lost": 0, "dead_removed": 4`)
	wantText(t, q.run("queue redrive NAME"), "aged 0 4-9 1 rejected broken", "dlq.aged 6 0 4 0 0")
	q.run("topic trim NAME --to end --yes")
	q.wantFailure("queue describe NAME", 0, "retention, a trim or compaction removed 10 dead jobs")
	q.wantFailure("queue redrive NAME --source NAME:0:3 --execute", 5, "0 re-driven; 1 removed by retention")
	s.awaitMetric(q, `ringlog_queue_records{group="NAME",state="dead"} 0`)
	s.awaitMetric(q, `ringlog_queue_records{group="NAME",state="dead_removed"} 10`)
	wantText(t, q.run("queue redrive NAME --to NAME --execute"), "dlq.aged 0 10 0 0 0")
}

// A reset leaves the state stored but not loaded, as that of an idle queue is.
func (s site) testRetentionInAnIdleQueue(t *testing.T) {
	q := s.newQueue(t, "idle", 1)
	q.produce("a", "b", "c")
	s.rejectAll(q)
	q.await("the worker to leave", func(d *queueadmin.Queue) bool { return len(d.Workers) == 0 })
	q.run("queue reset NAME --to end --execute")
	q.run("topic trim NAME --to 2 --yes")
	wantText(t, q.run("queue describe NAME --json"), `"dead": 1, "lost": 0, "dead_removed": 2`)
}

func (s site) testDeletedDeadLetterTopic(t *testing.T) {
	q := s.newQueue(t, "letterless", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.run("topic delete dlq.NAME --yes")
	q.produce("c")
	q.run("consume NAME --queue NAME --count 1 --ack reject")
	q.await("a letter that cannot be written", func(d *queueadmin.Queue) bool { return d.Dead == 3 && d.Partitions[0].DeadLetterError != "" })
	wantText(t, q.run("queue redrive NAME"), "letterless 0 0-1 1 rejected broken", "letterless 0 2 1 rejected", "dlq.letterless 3 0 0 0 0")
	q.wantFailure("queue redrive NAME --to NAME", 4, "there is no topic")
	wantText(t, q.run("queue redrive NAME --execute --json"), `"redriven": 3`, `"first": 0, "last": 2`)
	q.wantLines(drain, "a", "b", "c")
}

func (s site) testPartialRedrive(t *testing.T) {
	q := s.newQueue(t, "partial", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.run("queue redrive NAME --source NAME:0:0 --execute")
	output, _, code := q.try("queue redrive NAME --source NAME:0:0,NAME:0:1 --execute")
	if wantText(t, output, "partial 0 0 not_dead", "partial 0 1 redriven"); code != 5 {
		t.Errorf("exit code %d", code)
	}
	q.wantLines(drain, "a", "b")
}

func (s site) testRedrivePositionHasNoLag(t *testing.T) {
	q := s.newQueue(t, "lagless", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.run("queue redrive NAME --execute")
	s.rejectAll(q) // two letters follow the position
	var start kadm.Offsets
	start.AddOffset("dlq.lagless", 0, 0, -1)
	check(t, kadm.NewClient(q.kafka).CommitAllOffsets(t.Context(), "lagless-reader.redrive", start))
	s.awaitMetric(q, `ringlog_group_lag{group="NAME-reader.redrive",topic="dlq.NAME"} 4`)
	if s.hasMetric(`ringlog_group_lag{group="lagless.redrive"`) == nil {
		t.Error("the position is monitored as a consumer")
	}
	for _, command := range []string{"lag NAME.redrive NAME-reader.redrive --interval 100ms --json", "group describe NAME.redrive NAME-reader.redrive --json"} {
		if output := q.run(command); !strings.Contains(output, `"lag": 4`) || strings.Contains(output, `"lag": 2`) {
			t.Errorf("%s: %s", command, output)
		}
	}
}

func (s site) testMisspelledDeadLetterTopic(t *testing.T) {
	q := s.newQueue(t, "misspelled", 1)
	q.produce("a")
	if _, warnings, _ := q.try("config set group NAME errors.deadletterqueue.topic.name=dlq.NAME"); warnings != "" {
		t.Errorf("a topic that exists: %s", warnings)
	}
	q.wantFailure("config set group NAME errors.deadletterqueue.topic.name=dlq.NAME-typo", 0, "dlq.misspelled-typo does not exist")
	q.wantFailure(drain+" --ack reject", 0, "dead letters cannot be written", "create dlq.misspelled-typo")
	q.run("topic create dlq.NAME-typo --partitions 1 --config errors.deadletterqueue.group.enable=true")
	q.wantLines("consume dlq.NAME-typo --count 1", "a")
}

func (s site) testDeletionOfATopicWithJobs(t *testing.T) {
	q := s.newQueue(t, "doomed", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.produce("c", "d", "e")
	const warning = "3 unfinished and 2 dead"
	wantText(t, s.getPage(q, "/ui/delete-topic?topic=doomed"), warning)
	q.wantFailure("topic delete NAME", 0, `doomed has jobs of queue "doomed"`, warning)
}

func (s site) testTrimOfJobs(t *testing.T) {
	q := s.newQueue(t, "trimmed", 1)
	q.produce("done")
	q.wantLines(drain, "done")
	q.produce("a", "b")
	s.rejectAll(q)
	q.produce("c", "d", "e")
	if _, warnings, _ := q.try("topic trim NAME --to 1 --dry-run"); strings.Contains(warnings, "jobs") {
		t.Errorf("the trim of a finished job: %s", warnings)
	}
	q.wantFailure("topic trim NAME --to 2 --dry-run", 0, `jobs of queue "trimmed": 0 unfinished and 1 dead`)
	q.wantFailure("topic trim NAME --to 4 --yes", 0, ": 1 unfinished and 2 dead")
	wantText(t, q.run("queue describe NAME --json"), `"dead": 0, "lost": 1, "dead_removed": 2`)
	q.wantFailure("topic trim NAME --to end --yes", 0, ": 2 unfinished and 0 dead")
}

func (s site) testResetPastJobs(t *testing.T) {
	q := s.newQueue(t, "skipping", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.produce("c", "d", "e")
	q.await("the worker to leave", func(d *queueadmin.Queue) bool { return len(d.Workers) == 0 })
	for _, step := range []struct{ flags, want string }{
		{"--to start", ": 2 dead."}, {"--to 1", ": 1 dead."}, {"--to 2", ""}, {"--to +1", ": 1 unfinished."},
		{"--to end --execute", ": 3 unfinished."}, {"--to end", ""}, {"--to 1 --execute", ": 1 dead."},
	} {
		_, warnings, code := q.try("queue reset NAME " + step.flags)
		if code != 0 || !strings.Contains(warnings, step.want) || strings.Count(warnings, "include jobs") != min(len(step.want), 1) {
			t.Errorf("%s: exit code %d, want the warning %q: %s", step.flags, code, step.want, warnings)
		}
	}
	wantText(t, q.run("queue describe NAME --json"), `"dead": 1,`)
	q.wantLines(drain, "b", "c", "d", "e")
}

func (s site) testDeletionOfAQueueWithJobs(t *testing.T) {
	q := s.newQueue(t, "dropped", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.produce("c", "d", "e")
	q.await("the worker to leave", func(d *queueadmin.Queue) bool { return len(d.Workers) == 0 })
	const warning = "has jobs: 3 unfinished and 2 dead"
	wantText(t, s.getPage(q, "/ui/delete-group?group=dropped&queue=true"), warning)
	q.wantFailure("group delete NAME", 0, warning)
}

func (s site) testRedrivePastExpiredLetters(t *testing.T) {
	q := s.newQueue(t, "halved", 1)
	q.produce("a", "b", "c", "d", "e")
	s.rejectAll(q)
	q.run("topic trim NAME --to 2 --yes")
	for line, want := range []struct {
		flag, message string
		code          int
	}{{"", "--execute re-drives the other jobs, and exits with 4", 0}, {"--execute", "no longer in the log", 4}} {
		output, errorOutput, code := q.try("queue redrive NAME " + want.flag)
		wantText(t, output, "dlq.halved 3 0 2 0 0")
		if wantText(t, errorOutput, want.message, "--skip-expired"); code != want.code {
			t.Errorf("run %d: exit code %d", line, code)
		}
	}
	q.wantLines(drain, "c", "d", "e")
	wantText(t, q.run("queue redrive NAME --to NAME --execute"), "dlq.halved 0 2 0 3 0")
	q.wantLines(drain, "a", "b")
}

func (s site) testRedriveOfUnknownSources(t *testing.T) {
	q := s.newQueue(t, "unknown", 1)
	q.produce("a")
	s.rejectAll(q)
	for source, message := range map[string]string{
		"NAME-typo:0:0": `there is no topic "unknown-typo"`, "NAME:7:0": "has no partition 7", "NAME:0:1": "has no offset 1", "dlq.NAME:0:0": "does not read topic",
	} {
		q.wantFailure("queue redrive NAME --execute --source "+source, 4, message)
		output, _, _ := q.try("queue redrive NAME --execute --source " + source)
		wantText(t, output, "no_such_job")
	}
	s.redriveInConsole(q, "source=NAME:0:0&source=NAME:0:1", http.StatusNotFound, "has no offset 1: its log ends at 1", "Re-driven: unknown:0:0. No such job: unknown:0:1")
	s.redriveInConsole(q, "source=NAME:0:0", http.StatusConflict, "Not dead: unknown:0:0")
	s.redriveInConsole(q, "source=dlq.NAME:0:0&source=NAME:0:0", http.StatusNotFound, "does not read topic", "Not dead: unknown:0:0. No such job: dlq.unknown:0:0")
}
