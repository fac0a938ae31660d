package gateway

import (
	"context"
	"errors"
	"fmt"

	"ringlog/extension"
	"ringlog/group"
	"ringlog/group/offsetreset"
	"ringlog/meta"
)

// resetRequest is the body of rpc.ConsoleCommit. Unlike groupOffsets it spans topics, so a member that joins cannot
// leave a reset half done.
type resetRequest struct {
	Group   []byte
	Offsets []resetOffset
}

type resetOffset struct {
	Topic     string
	Partition int32
	Offset    int64
}

// ResetOffsets requires Read on the group and on the topics of rows, as OffsetCommit does. It then commits what plan
// makes of the rows, and returns plan's error unchanged.
func (o *Operator) ResetOffsets(ctx context.Context, groupID string, rows []offsetreset.Row, plan func() (*offsetreset.Plan, error)) error {
	err, authorized := o.authorize(meta.OpRead, meta.ACLGroup, groupID), map[string]bool{}
	for _, row := range rows {
		if err == nil && !authorized[row.Topic] {
			err, authorized[row.Topic] = o.authorize(meta.OpRead, meta.ACLTopic, row.Topic), true
		}
	}
	if err != nil {
		return public(ctx, err)
	}
	planned, err := plan()
	if err != nil {
		return err
	}
	request := resetRequest{Group: []byte(groupID)}
	for _, row := range planned.Rows {
		request.Offsets = append(request.Offsets, resetOffset{row.Topic, row.Partition, row.To})
	}
	return o.do(ctx, func(ctx context.Context) error {
		coordinator, err := o.g.Broker.FindGroupCoordinator(ctx, groupID)
		if err != nil {
			return err
		}
		rejection, err := o.g.calls.reset.Call(ctx, coordinator.ID, request)
		if err != nil {
			return fail(extension.ErrUnavailable, "committing on broker %d: %v", coordinator.ID, err)
		} else if rejection != "" {
			return fail(extension.ErrConflict, "%s", rejection)
		}
		return nil
	})
}

// serveReset returns why the group rejects the commit, or "".
func (g *Gateway) serveReset(ctx context.Context, request resetRequest) (rejection string, err error) {
	image := g.Broker.Image()
	var topics []group.OffsetCommitTopic
	for _, o := range request.Offsets {
		if n := len(topics); n == 0 || topics[n-1].Topic != o.Topic {
			topic, ok := image.Topic(o.Topic)
			if !ok {
				return "topic " + o.Topic + " was deleted", nil
			}
			topics = append(topics, group.OffsetCommitTopic{Topic: topic.Name, ID: topic.ID})
		}
		topic := &topics[len(topics)-1]
		topic.Partitions = append(topic.Partitions, group.OffsetCommitPartition{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: -1})
	}
	err = g.run(ctx, operationTimeout, func(ctx context.Context) error { return g.commit(ctx, image, string(request.Group), topics...) })
	if errors.Is(err, group.ErrUnknownMember) || errors.Is(err, group.ErrRebalanceInProgress) {
		return fmt.Sprintf("cannot reset the offsets: %v; stop them first", offsetreset.ErrActive), nil
	}
	return "", err
}
