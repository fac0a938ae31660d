package console

import (
	"cmp"
	"fmt"

	"ringlog/broker"
	"ringlog/meta"
)

// deadJobsPerPage is how many dead jobs a page lists.
const deadJobsPerPage = 100

// deadJob is a job that a queue keeps because it had no dead-letter topic when the job died.
type deadJob struct {
	// Source is the parameter that re-drives the record: topic:partition:offset:topic id.
	Source     string `json:"source"`
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Offset     int64  `json:"offset"`
	Cause      string `json:"cause"`
	Message    string `json:"message"`
	Deliveries int16  `json:"deliveries"`
}

// listDeadJobs fills in one page of the jobs whose source the user may read, from the parameter jobs_from on.
func (c *Console) listDeadJobs(r *request, q *broker.Queue, d *deadLetters) error {
	partitions, from, err := resumeDeadJobs(r, q.Partitions)
	if err != nil {
		return err
	}
	for i, p := range partitions {
		if i > 0 {
			from = 0
		}
		if p.Dead == 0 || !r.Allows(meta.OpRead, meta.ACLTopic, p.Topic) || !r.Allows(meta.OpRead, meta.ACLGroup, q.GroupID) {
			continue
		}
		list, err := c.Broker().DeadJobs(r.ctx, q.GroupID, broker.SharePartition{Topic: p.TopicID, Partition: p.Partition}, from)
		if err != nil {
			d.JobsError = cmp.Or(d.JobsError, err.Error())
		}
		for _, dead := range list.Ranges {
			for offset := dead.First; offset <= dead.Last; offset++ {
				at := fmt.Sprintf("%s:%d:%d", p.Topic, p.Partition, offset)
				if len(d.Jobs) == deadJobsPerPage {
					d.JobsFrom = at
					return nil
				}
				d.Jobs = append(d.Jobs, deadJob{at + ":" + p.TopicID.String(), p.Topic, p.Partition, offset, dead.Cause, dead.Reason, dead.Attempts})
			}
		}
	}
	return nil
}

// resumeDeadJobs returns the sorted partitions from the cursor on, and the offset to start at in the first of them.
func resumeDeadJobs(r *request, partitions []broker.QueuePartition) ([]broker.QueuePartition, int64, error) {
	cursor := r.form.Get("jobs_from")
	if cursor == "" {
		return partitions, 0, nil
	}
	at, err := parseOffset(cursor)
	if err != nil {
		return nil, 0, err
	}
	for i, p := range partitions {
		switch order := cmp.Or(cmp.Compare(p.Topic, at.Topic), cmp.Compare(p.Partition, at.Partition)); {
		case order == 0:
			return partitions[i:], at.Offset, nil
		case order > 0:
			return partitions[i:], 0, nil
		}
	}
	return nil, 0, nil
}
