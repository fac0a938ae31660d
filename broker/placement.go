package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// clusterReplicationFactor is the default of a cluster that has enough nodes.
const clusterReplicationFactor = 3

// brokersGrace is how long after its startup a broker expects more brokers to join dedicated controllers.
const brokersGrace = time.Minute

// errBrokersJoining is part of the error of checkBrokersJoined.
var errBrokersJoining = errors.New("brokers have joined")

// defaultReplicationFactor is default.replication.factor. Unless that is set, it grows with the brokers of a cluster.
func (b *Broker) defaultReplicationFactor() int16 {
	if image := b.Image(); b.defaultFollowsBrokers(image) {
		return int16(min(clusterReplicationFactor, len(image.MembersWith(meta.RoleCombined, meta.RoleBroker))))
	}
	return int16(b.inheritedOr("default.replication.factor", int64(b.options.ReplicationFactor)))
}

// defaultPartitions is num.partitions.
func (b *Broker) defaultPartitions() int32 {
	return int32(b.inheritedOr("num.partitions", int64(b.options.NumPartitions)))
}

// inheritedOr returns the number that this broker takes from the dedicated controllers, or else its own.
func (b *Broker) inheritedOr(setting string, own int64) int64 {
	if d := b.Defaults(); d.Inherited(setting) != "" {
		return node.ConfigInteger(d, setting)
	}
	return own
}

// factorDerived reports whether default.replication.factor is set neither here nor on a dedicated controller.
func (b *Broker) factorDerived() bool {
	return b.options.ReplicationFactorDerived && b.Defaults().Inherited("default.replication.factor") == ""
}

// defaultFollowsBrokers reports whether the default replication factor depends on the number of brokers. The default
// that a node derives from its list of peers says nothing about brokers if there are dedicated controllers.
func (b *Broker) defaultFollowsBrokers(image *meta.Image) bool {
	return image.Clustered() && !isSet(b.Defaults(), "default.replication.factor") || b.factorDerived() && len(image.Controllers()) > 0
}

// internalReplicationFactor caps a setting at the size of the cluster. Brokers that are expected but have not
// registered yet count, so an internal topic waits for them instead of getting fewer replicas. With dedicated
// controllers nothing says how many brokers to expect, so a value that the operator chose is not capped.
func (b *Broker) internalReplicationFactor(setting string) int16 {
	image := b.Image()
	if len(image.Controllers()) > 0 && isSet(b.options.Defaults, setting) {
		return int16(node.ConfigInteger(b.options.Defaults, setting))
	}
	size := len(image.Brokers())
	if image.Clustered() {
		size = max(size, int(b.defaultReplicationFactor()))
	}
	return int16(min(node.ConfigInteger(b.options.Defaults, setting), int64(size)))
}

// checkBrokersJoined returns an error while an internal topic would get too few replicas only because brokers are still
// starting. Three dedicated controllers suggest three brokers, unless the operator has chosen a replication factor.
func (b *Broker) checkBrokersJoined(image *meta.Image, setting string) error {
	brokers, left := len(image.Brokers()), brokersGrace-time.Since(b.began)
	if left <= 0 || brokers >= clusterReplicationFactor || len(image.Controllers()) < clusterReplicationFactor || !b.factorDerived() || isSet(b.options.Defaults, setting) {
		return nil
	}
	return fmt.Errorf("%d of %d %w; waiting up to %v for the others, or set %s", brokers, clusterReplicationFactor, errBrokersJoining, left.Round(time.Second), setting)
}

// AwaitIndex waits until requests see the metadata with that index, or later metadata.
func (b *Broker) AwaitIndex(ctx context.Context, index uint64) error {
	return b.node.AwaitIndex(ctx, index)
}
