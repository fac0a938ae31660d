package broker

import (
	"context"

	"ringlog/group"
	"ringlog/lag"
)

// LookAtLimit observes a group as the lag monitor does once it has reached lagUncommittedMax.
func (b *Broker) LookAtLimit(ctx context.Context, g *group.GroupPositions) *lag.GroupLook {
	look := lagLook{broker: b}
	look.begin()
	return look.group(ctx, g, false)
}
