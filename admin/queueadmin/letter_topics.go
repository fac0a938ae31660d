package queueadmin

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"ringlog/internal/base/reqtimeout"
	"ringlog/meta"
)

const (
	queuesAtOnce   = 8
	queuesNamedMax = 5
)

// WarnOfDeletion says what the deletion of topics would do to the queues that have jobs in them or write dead letters
// to them. It knows only the queues that the user may describe. It ignores failures and gives up after the client's timeout,
// so that a broker that is down does not prevent a deletion.
func WarnOfDeletion(ctx context.Context, client *kgo.Client, topics ...string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client))
	defer cancel()
	queues := describeBacklogs(ctx, client, anyQueue)
	for _, topic := range topics {
		var writers []string
		var jobs TopicJobs
		for _, q := range queues {
			if q.DeadLetterTopic == topic {
				writers = append(writers, q.Group)
			}
			for _, p := range q.Partitions {
				if p.Topic == topic {
					unfinished, dead := p.jobs()
					jobs.Add(q.Group, unfinished, dead)
				}
			}
		}
		warnings = append(warnings, jobs.Warning(topic), LetterTopicWarning(topic, writers))
	}
	return slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" })
}

// WarnOfQueueDeletion says what jobs the deletion of groups would discard. It leaves out the groups that are no queues or
// have workers, and otherwise knows as much as WarnOfDeletion.
func WarnOfQueueDeletion(ctx context.Context, client *kgo.Client, groups ...string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client))
	defer cancel()
	named := map[string]bool{}
	for _, group := range groups {
		named[group] = true
	}
	deletable := func(g kadm.ListedGroup) bool { return named[g.Group] && g.State == "Empty" }
	for _, q := range describeBacklogs(ctx, client, deletable) {
		unfinished, dead := q.jobs()
		if warning := QueueWarning(q.Group, unfinished, dead); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// QueueWarning is the warning before the deletion of a queue, or "" if it has no jobs.
func QueueWarning(queue string, unfinished, dead int64) string {
	if unfinished+dead == 0 {
		return ""
	}
	return fmt.Sprintf("Queue %q has jobs: %s. Their records stay in the log, but nothing will say which of them have yet to run.", queue, jobCounts(unfinished, dead))
}

func jobCounts(unfinished, dead int64) string {
	return fmt.Sprintf("%d unfinished and %d dead", unfinished, dead)
}

// jobs returns 0 for what is not known. A job that waits for its dead letter counts as dead.
func (b Backlog) jobs() (unfinished, dead int64) {
	switch {
	case b.Counts != nil:
		return b.Waiting + b.InFlight + b.BackedOff, b.Dead
	case b.Lag != nil:
		return *b.Lag, 0
	}
	return 0, 0
}

func anyQueue(kadm.ListedGroup) bool { return true }

// describeBacklogs returns the wanted queues that it can describe, in the order of their names.
func describeBacklogs(ctx context.Context, client *kgo.Client, wanted func(kadm.ListedGroup) bool) []*Queue {
	listed, _ := kadm.NewClient(client).ListGroupsByType(ctx, []string{GroupType})
	groups := slices.DeleteFunc(listed.Groups(), func(group string) bool { return !wanted(listed[group]) })
	queues := make([]*Queue, len(groups))
	var calls errgroup.Group
	calls.SetLimit(queuesAtOnce)
	for i, group := range groups {
		calls.Go(func() error {
			queues[i], _ = DescribeBacklog(ctx, client, group)
			return nil
		})
	}
	_ = calls.Wait() // no call returns an error
	return slices.DeleteFunc(queues, func(q *Queue) bool { return q == nil })
}

// TopicJobs sums the jobs that queues have in one topic.
type TopicJobs struct {
	queues           []string
	unfinished, dead int64
}

// Add counts a queue's jobs in one partition. The calls for one queue must follow each other.
func (j *TopicJobs) Add(queue string, unfinished, dead int64) {
	if unfinished+dead == 0 {
		return
	}
	j.unfinished += unfinished
	j.dead += dead
	if len(j.queues) == 0 || j.queues[len(j.queues)-1] != queue {
		j.queues = append(j.queues, queue)
	}
}

// Warning is the warning before the deletion of the topic, or "" if it has no jobs.
func (j *TopicJobs) Warning(topic string) string {
	if len(j.queues) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has jobs of %s: %s. They are deleted with the topic.", topic, nameQueues(j.queues), jobCounts(j.unfinished, j.dead))
}

// LetterTopicWarning is the warning before the deletion of the dead-letter topic of some queues, or "" for none.
func LetterTopicWarning(topic string, queues []string) string {
	if len(queues) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is the dead-letter topic of %s. Its letters may be the only copies of jobs that retention has removed. "+
		"Without it, jobs that die stay unfinished and can hold up their queue, until you create it again or unset %s.", topic, nameQueues(queues), meta.ShareDeadLetterTopic.Name)
}

func nameQueues(queues []string) string {
	named := "queue"
	if len(queues) > 1 {
		named = "queues"
	}
	separator := " "
	for _, queue := range queues[:min(len(queues), queuesNamedMax)] {
		named += separator + strconv.Quote(queue)
		separator = ", "
	}
	if len(queues) > queuesNamedMax {
		named += fmt.Sprintf(" and %d more", len(queues)-queuesNamedMax)
	}
	return named
}
