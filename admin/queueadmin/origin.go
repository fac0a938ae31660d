package queueadmin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/queuetag"
)

// Origin implements redrive.Origins, for a topic that Source has found.
func (c *cluster) Origin(ctx context.Context, name string) (string, error) {
	topic := c.sources[name]
	if topic.origin != nil {
		return topic.origin.TopicID, nil
	}
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	request.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: c.Group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: name, Partitions: []int32{0}}},
	}}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return "", err
	}
	topic.origin = new(queuetag.Origin)
	for _, g := range response.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return "", err
		}
		for _, t := range g.Topics {
			*topic.origin, _ = queuetag.Get[queuetag.Origin](&t.UnknownTags)
		}
	}
	c.sources[name] = topic
	return topic.origin.TopicID, nil
}
