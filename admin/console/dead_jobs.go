package console

import (
	"cmp"
	"fmt"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
)

const (
	deadJobsPerPage = 100
	// rangesPerScan and searchedJobsPerScan bound one request for their records.
	rangesPerScan       = 1024
	searchedJobsPerScan = 1 << 20
)

// deadJob is an entry of a queue's own list.
type deadJob struct {
	// Source is the parameter that re-drives the record: topic:partition:offset:topic id.
	Source     string `json:"source"`
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Offset     int64  `json:"offset"`
	Cause      string `json:"cause"`
	Message    string `json:"message"`
	Deliveries int16  `json:"deliveries"`
	// Record is nil if it could not be read.
	Record *recordRow `json:"record,omitempty"`
}

// listDeadJobs fills in one page of the jobs whose source the user may read and the search selects, from the parameter
// jobs_from on.
func (c *Console) listDeadJobs(r *request, q *broker.Queue, sources *sourceScan, d *deadLetters) error {
	partitions, from, err := resumeDeadJobs(r, q.Partitions)
	if err != nil || !r.Allows(meta.OpRead, meta.ACLGroup, q.GroupID) {
		return err
	}
	page := deadJobsPage{deadLetters: d, sources: sources}
	for i, p := range partitions {
		if i > 0 {
			from = 0
		}
		topic, exists := r.image.TopicByID(p.TopicID)
		if !exists || p.Dead == 0 && p.Error == "" || int(p.Partition) >= len(topic.Partitions) || !r.Allows(meta.OpRead, meta.ACLTopic, p.Topic) {
			continue
		}
		for more := true; more; {
			list, err := c.Broker().Queues().DeadJobs(r.ctx, q.GroupID, broker.SharePartition{Topic: p.TopicID, Partition: p.Partition}, from)
			if err != nil {
				d.JobsError = cmp.Or(d.JobsError, err.Error())
			}
			if more = list.More && len(list.Ranges) > 0; more {
				from = list.Ranges[len(list.Ranges)-1].Last + 1
			}
			if !page.add(topic, p.Partition, list.Ranges) {
				return nil
			}
		}
	}
	return nil
}

// deadJobsPage collects the jobs of one response.
type deadJobsPage struct {
	*deadLetters
	sources *sourceScan
	// began is the time of the first scan, so that every page makes progress.
	began time.Time
}

// add returns false after it has set the cursor, because the page is full or out of time. It changes dead.
func (p *deadJobsPage) add(topic *meta.Topic, partition int32, dead []share.DeadRange) bool {
	for len(dead) > 0 {
		p.began = cmp.Or(p.began, time.Now())
		room := deadJobsPerPage - len(p.Jobs)
		if room == 0 || time.Since(p.began) > deadSearchTime {
			p.JobsFrom = fmt.Sprintf("%s:%d:%d", topic.Name, partition, dead[0].First)
			return false
		}
		rows, next := p.sources.read(topic, partition, p.nextRanges(dead, room), room, true)
		for len(dead) > 0 && dead[0].First < next {
			offset, row := dead[0].First, rows[dead[0].First]
			if row != nil || !p.Searching {
				p.Jobs = append(p.Jobs, deadJob{fmt.Sprintf("%s:%d:%d:%s", topic.Name, partition, offset, topic.ID), topic.Name, partition, offset,
					dead[0].Cause, dead[0].Reason, dead[0].Attempts, row})
			}
			dead[0].First++
			if dead[0].First > dead[0].Last {
				dead = dead[1:]
			}
		}
	}
	return true
}

// nextRanges returns the offsets for one scan. Without a search, each of them takes a row of the page.
func (p *deadJobsPage) nextRanges(dead []share.DeadRange, room int) (ranges offsetRanges) {
	left := int64(room)
	if p.Searching {
		left = searchedJobsPerScan
	}
	for _, whole := range dead[:min(len(dead), rangesPerScan)] {
		if size := min(whole.Last-whole.First+1, left); size > 0 {
			ranges = append(ranges, offsetRange{whole.First, whole.First + size - 1})
			left -= size
		}
	}
	return ranges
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
