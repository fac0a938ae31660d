package queueadmin

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/internal/base/reqtimeout"
)

// TrimmedRange is the offsets that a trim deletes: those from From up to, but excluding, To.
type TrimmedRange struct{ From, To int64 }

// WarnOfTrim says how many jobs a trim of some partitions would delete, or returns "". It knows as much as WarnOfDeletion.
func WarnOfTrim(ctx context.Context, client *kgo.Client, topic string, ranges map[int32]TrimmedRange) string {
	ctx, cancel := context.WithTimeout(ctx, reqtimeout.Of(client))
	defer cancel()
	var jobs TopicJobs
	exact := true
	for _, q := range describeBacklogs(ctx, client, anyQueue) {
		var exported queuetag.Exported
		for _, p := range q.Partitions {
			trimmed := ranges[p.Partition]
			unfinished, dead := p.jobs()
			if p.Topic != topic || trimmed.From >= trimmed.To || unfinished+dead == 0 {
				continue
			}
			if exported == nil {
				exported = exportProgress(ctx, client, q.Group, topic)
			}
			unfinished, dead, known := trimmed.count(p, exported)
			exact = exact && known
			jobs.Add(q.Group, unfinished, dead)
		}
	}
	if len(jobs.queues) == 0 {
		return ""
	}
	return fmt.Sprintf("The records before that position include jobs of %s: %s%s. They are deleted with the records.", nameQueues(jobs.queues), upTo(exact), jobCounts(jobs.unfinished, jobs.dead))
}

func upTo(exact bool) string {
	if exact {
		return ""
	}
	return "up to "
}

// count returns a queue's jobs in the range. Unless exact is set, the counts are upper bounds.
func (r TrimmedRange) count(p Partition, exported queuetag.Exported) (unfinished, dead int64, exact bool) {
	progress, found := exported[p.Partition]
	if state, err := progress.Partition(-1); found && progress.Error == "" && err == nil {
		unfinished, dead, unlisted := r.jobsIn(state)
		return unfinished, dead + unlisted, unlisted == 0
	}
	unfinished, dead = p.jobs()
	firstUnfinished := r.From
	if p.Start != nil {
		firstUnfinished = max(r.From, *p.Start)
	}
	return min(unfinished, max(r.To-firstUnfinished, 0)), min(dead, r.To-r.From), false
}

// jobsIn trims a copy of a queue's state. unlisted is how many further dead jobs may lie in the range.
func (r TrimmedRange) jobsIn(state *share.Partition) (unfinished, dead, unlisted int64) {
	state.Trim(r.From)
	before := state.Status(0, math.MaxInt64)
	state.Trim(r.To)
	after := state.Status(0, math.MaxInt64)
	dead = (before.Dead - before.DeadUnlisted) - (after.Dead - after.DeadUnlisted)
	return after.Lost - before.Lost, dead, min(before.DeadUnlisted, r.To-r.From)
}

// exportProgress returns what it can get of a queue's state in a topic. The result is not nil.
func exportProgress(ctx context.Context, client *kgo.Client, group, topic string) queuetag.Exported {
	request := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	queuetag.Set(&request.Groups[0].UnknownTags, queuetag.Export{})
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return queuetag.Exported{}
	}
	for _, g := range response.Groups {
		for _, t := range g.Topics {
			if t.Topic != topic {
				continue
			}
			if exported, _ := queuetag.Get[queuetag.Exported](&t.UnknownTags); exported != nil {
				return exported
			}
		}
	}
	return queuetag.Exported{}
}
