package broker

import (
	"context"

	"ringlog/meta"
)

// clusterReplicationFactor is the default of a cluster that has enough nodes.
const clusterReplicationFactor = 3

// defaultReplicationFactor is default.replication.factor. Unless that is set, it grows with a cluster.
func (b *Broker) defaultReplicationFactor() int16 {
	key, _ := meta.BrokerConfigKey("default.replication.factor")
	if image := b.Image(); image.Clustered() && b.Defaults().DescribeBroker(key).Source == meta.ConfigSourceDefault {
		return int16(min(clusterReplicationFactor, len(image.Members())))
	}
	return b.options.ReplicationFactor
}

// internalReplicationFactor caps a setting at the size of the cluster. Brokers that are expected but have not
// registered yet count, so an internal topic waits for them instead of getting fewer replicas.
func (b *Broker) internalReplicationFactor(setting string) int16 {
	image := b.Image()
	size := len(image.Brokers())
	if image.Clustered() {
		size = max(size, int(b.defaultReplicationFactor()))
	}
	return int16(min(configInteger(b.options.Defaults, setting), int64(size)))
}

// AwaitIndex waits until requests see the metadata with that index, or later metadata.
func (b *Broker) AwaitIndex(ctx context.Context, index uint64) error { return b.awaitIndex(ctx, index) }
