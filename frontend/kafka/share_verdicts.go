package kafka

import (
	"fmt"

	"ringlog/broker"
	"ringlog/group/queuetag"
	"ringlog/group/share"
)

// shareVerdicts are the queuetag.Verdicts of a connection.
type shareVerdicts struct {
	jobs   map[queuetag.JobID]queuetag.Verdict
	others queuetag.Verdict
}

// commandLineVerdicts apply to the ringlog command until it sends its own. Its Kafka client releases the jobs that it
// cannot decode, before the command learns of them.
var commandLineVerdicts = &shareVerdicts{others: queuetag.Verdict{Reason: queuetag.UndecodedReason}}

func (s *session) setVerdicts(sent queuetag.Verdicts) error {
	if len(sent.Jobs) > queuetag.VerdictsMax {
		return fmt.Errorf("%w: more than %d verdicts", errInvalidRequest, queuetag.VerdictsMax)
	}
	v := &shareVerdicts{jobs: make(map[queuetag.JobID]queuetag.Verdict, len(sent.Jobs)), others: sent.Others}
	v.others.Reason = share.CutReason(v.others.Reason)
	for _, job := range sent.Jobs {
		job.Reason = share.CutReason(job.Reason)
		v.jobs[job.JobID] = job.Verdict
	}
	s.verdicts.Store(v)
	return nil
}

// applyVerdicts completes the releases and rejections of a request. Those of Kafka's clients stay as they are.
func (s *session) applyVerdicts(parts []broker.ShareAcks) {
	v := s.verdicts.Load()
	if client := s.software.Load(); v == nil && client != nil && client.name == commandLineSoftware {
		v = commandLineVerdicts
	}
	budget := int64(queuetag.VerdictsMax) // of the offsets that are looked up, since a range can have any size
	for i := 0; v != nil && i < len(parts); i++ {
		var acks []share.Ack
		for _, a := range parts[i].Acks {
			switch {
			case a.Type != share.Release && a.Type != share.Reject || a.First < 0 || a.First > a.Last:
				acks = append(acks, a)
			case len(v.jobs) == 0 || a.Last-a.First >= budget:
				acks = append(acks, withVerdict(a, v.others))
			default:
				budget -= a.Last - a.First + 1
				acks = v.appendEach(acks, parts[i].SharePartition, a)
			}
		}
		parts[i].Acks = acks
	}
}

// appendEach appends an acknowledgement for each offset of a.
func (v *shareVerdicts) appendEach(acks []share.Ack, id broker.SharePartition, a share.Ack) []share.Ack {
	for n := range a.Last - a.First + 1 {
		offset := a.First + n
		verdict, listed := v.jobs[queuetag.JobID{Topic: id.Topic, Partition: id.Partition, Offset: offset}]
		if !listed {
			verdict = v.others
		}
		acks = append(acks, withVerdict(share.Ack{First: offset, Last: offset, Type: a.Type}, verdict))
	}
	return acks
}

func withVerdict(a share.Ack, v queuetag.Verdict) share.Ack {
	a.Reason = v.Reason
	if a.Type == share.Release {
		a.DelayMillis = v.DelayMillis
		if v.Postpone {
			a.Type = share.Postpone
		}
	}
	return a
}
