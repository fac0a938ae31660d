package console

import (
	"context"

	"golang.org/x/sync/errgroup"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

// addJobs replaces what the offsets of queues suggest with the state of the record's job. A queue finishes its jobs in
// any order, so its oldest unfinished offset says nothing about a later record, nor whether an earlier one is dead.
func (c *Console) addJobs(r *request, topic *meta.Topic, d *recordDetail) {
	if len(d.Groups) == 0 {
		return
	}
	listed, missing := c.groupsQuery.All(r.ctx, []string{group.TypeShare})
	r.note(missing)
	isQueue := map[string]bool{}
	for _, groups := range listed {
		for _, g := range groups {
			isQueue[string(g.ID)] = true
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.peerTimeout)
	defer cancel()
	var calls errgroup.Group
	calls.SetLimit(queuesAtOnce)
	for i := range d.Groups {
		g := &d.Groups[i]
		if !isQueue[g.Group] {
			continue
		}
		showsReason := r.Allows(meta.OpRead, meta.ACLGroup, g.Group)
		calls.Go(func() error {
			job, err := c.Broker().Queues().JobState(ctx, g.Group, broker.SharePartition{Topic: topic.ID, Partition: d.Record.Partition}, d.Record.Offset)
			if err != nil {
				job = share.Job{State: share.JobUnknown}
			}
			if !showsReason {
				job.Reason = ""
			}
			g.Job, g.Passed, g.Ahead = &job, job.State == share.JobDone, 0
			if job.State == share.JobWaiting {
				g.Ahead = job.Ahead + 1
			}
			return nil
		})
	}
	_ = calls.Wait() // no call fails
}

// JobStatus says what a queue has done with the record.
func (g groupPassage) JobStatus() status {
	switch g.Job.State {
	case share.JobWaiting:
		if g.Job.Ahead > 0 {
			return status{"waiting behind " + plural(g.Job.Ahead, "job"), warning}
		}
		return status{"waiting", warning}
	case share.JobInFlight:
		return status{"in flight", neutral}
	case share.JobBackedOff:
		return status{"backed off", warning}
	case share.JobDead:
		return status{"dead", critical}
	case share.JobMaybeDead:
		return status{"done or dead", warning}
	case share.JobDone:
		return status{"done", good}
	case share.JobRemoved:
		return status{"removed", neutral}
	}
	return status{"unknown", neutral}
}
