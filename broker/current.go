package broker

// A broker that was paused or cut off may lack metadata changes that clients have seen elsewhere. Frontends call
// AwaitCurrent before they authorize a request or resolve its names. A fetch that is already waiting is checked when it ends.

import (
	"context"

	"ringlog/engine"
)

// Currency tells whether a broker may have missed metadata changes.
type Currency interface {
	// Current reports whether AwaitCurrent would return nil at once. It must not block.
	Current() bool
	// AwaitCurrent waits briefly while the broker catches up. It fails if the broker stays behind a working quorum.
	AwaitCurrent(context.Context) error
}

// Current is Currency.Current. A standalone broker is always current.
func (b *Broker) Current() bool {
	c := b.options.Cluster
	return c == nil || c.Currency == nil || c.Currency.Current()
}

// AwaitCurrent is Currency.AwaitCurrent. Unlike AwaitLatest, it sends nothing from a healthy broker and needs no quorum.
func (b *Broker) AwaitCurrent(ctx context.Context) error {
	if b.Current() {
		return nil
	}
	return b.options.Cluster.Currency.AwaitCurrent(ctx)
}

// mayLackMetadata reports whether changes may have gone ahead without this broker. It gets no new lease until it has caught up.
func (b *Broker) mayLackMetadata() bool {
	c := b.options.Cluster
	return c != nil && !(c.LeaseValid() && b.Current())
}

// mayOutrunMetadata reports whether a log may have records that are newer than the ACLs of such a broker. A leader that
// was replaced while a fetch waited can copy its successor's records before it receives a revocation that preceded them.
func mayOutrunMetadata(log *engine.Log) bool { return log.State().Role.Kind == engine.RoleFollower }
