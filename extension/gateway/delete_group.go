package gateway

import (
	"context"
	"errors"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group"
	"ringlog/meta"
)

// DeleteGroup deletes a consumer group or a queue that has no members.
func (o *Operator) DeleteGroup(ctx context.Context, id string) error {
	return o.do(ctx, func(ctx context.Context) error {
		if err := o.authorize(meta.OpDelete, meta.ACLGroup, id); err != nil {
			return err
		}
		return o.g.retry(ctx, func() error {
			coordinator, err := o.g.Broker.FindGroupCoordinator(ctx, id)
			if err == nil {
				_, err = o.g.calls.deleteGroup.call(ctx, coordinator.ID, message[[]byte]{Body: []byte(id)})
			}
			return err
		})
	})
}

// serveDeleteGroup takes the id as bytes, because JSON would replace invalid UTF-8 and so name another group.
func (g *Gateway) serveDeleteGroup(ctx context.Context, request message[[]byte]) (response message[struct{}], err error) {
	id := string(request.Body)
	deleted, err := broker.AskGroup[*group.Deleted](ctx, g.Broker, id, &group.Delete{GroupID: id})
	if err == nil {
		err = deleted.Err
	}
	switch {
	case errors.Is(err, group.ErrGroupNotFound):
		err = fail(extension.ErrNotFound, "there is no group %.256q", id)
	case errors.Is(err, group.ErrNonEmptyGroup):
		err = fail(extension.ErrConflict, "group %.256q has members; stop them first", id)
	}
	return response, err
}
