package kafka

// DeleteGroups (key 42): versions 0 to 3 (KIP-229).
//
//	1    throttle time
//	2    flexible
//	3    error messages
//
// Groups of either kind, with their committed offsets; NON_EMPTY_GROUP while there are members. A group that is
// named twice is deleted once.

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/group"
)

func deleteGroups(ctx context.Context, c *call, asked *kmsg.DeleteGroupsRequest, answer *kmsg.DeleteGroupsResponse) {
	ids := slices.Compact(slices.Sorted(slices.Values(asked.Groups)))
	answer.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(ids))
	askGroups(len(ids), func(i int) broker.GroupAnswer {
		return c.session.protocol.broker.StartAskGroup(ids[i], &group.Delete{GroupID: ids[i]})
	}, func(i int, pending broker.GroupAnswer) {
		deleted, err := broker.AwaitGroup[*group.Deleted](ctx, pending)
		if err == nil {
			err = deleted.Err
		}
		one := kmsg.NewDeleteGroupsResponseGroup()
		one.Group = ids[i]
		one.ErrorCode, one.ErrorMessage = c.answerTo(err)
		answer.Groups[i] = one
	})
}
