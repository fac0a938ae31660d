package gateway

import (
	"context"

	"ringlog/broker"
	"ringlog/group/redrive"
	"ringlog/meta"
)

// LetterStates fills in the states of letters that the caller has read from topic. Like a dry run of a re-drive, it
// needs Read on the group and on a letter's source topic. Other letters stay unknown.
func (o *Operator) LetterStates(ctx context.Context, groupID string, topic *broker.Topic, letters []*redrive.Listed) error {
	job := &redrive.Job{Group: groupID, Ranges: map[int32]redrive.Range{}}
	c := &letterCluster{g: o.g, caller: o.caller, job: job, letters: topic, sources: map[string]*broker.Topic{}}
	var permitted []*redrive.Listed
	for _, l := range letters {
		if !o.caller.Allows(meta.OpRead, meta.ACLGroup, groupID) || !o.caller.Allows(meta.OpRead, meta.ACLTopic, l.Source.Topic) {
			continue
		}
		if source, err := o.g.findTopic(l.Source.Topic); err == nil {
			c.sources[source.Name] = source
		}
		job.Ranges[l.Partition], permitted = redrive.Range{}, append(permitted, l)
	}
	if permitted == nil {
		return nil
	}
	return o.do(ctx, func(ctx context.Context) error { return redrive.FillStates(ctx, c, permitted) })
}
