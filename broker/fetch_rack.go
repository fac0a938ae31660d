package broker

import (
	"errors"
	"slices"

	"ringlog/engine"
	"ringlog/internal/base/stripe"
	"ringlog/meta"
)

// rackCounters count the bytes fetched by consumers that name their rack.
type rackCounters struct{ same, cross stripe.Counter }

// RackFetchBytes returns the bytes sent to consumers in this broker's rack and in other racks. Consumers without
// client.rack are in neither.
func (b *Broker) RackFetchBytes() (same, cross int64) {
	return b.racks.same.Load(), b.racks.cross.Load()
}

// SetRack sets the consumer's rack, which allows reads from followers (KIP-392). rack is copied.
func (f *Fetch) SetRack(rack []byte) { f.rack = append(f.rack[:0], rack...) }

func (f *Fetch) inRack(image *meta.Image, broker int32) bool {
	b, ok := image.Broker(broker)
	return ok && b.Rack != nil && *b.Rack == string(f.rack)
}

// source returns the log to read a part from. A leader redirects the consumer to an in-sync replica in its rack.
func (f *Fetch) source(part *FetchPart) (*engine.Log, error) {
	b := f.broker
	if f.AnyReplica {
		return b.readableReplicaLog(part.Topic, part.Partition, part.LeaderEpoch)
	}
	log, err := b.node.LeaderLog(part.Topic, part.Partition, part.LeaderEpoch)
	if len(f.rack) == 0 || !b.followerReads || err != nil && !errors.Is(err, ErrNotLeader) {
		return log, err
	}
	image, p := b.Image(), &part.Topic.Partitions[part.Partition]
	switch local := f.inRack(image, b.options.NodeID); {
	case err != nil && local && slices.Contains(p.ISR, b.options.NodeID):
		// Without a lease this follower may have left the ISR unawares, and would leave the consumer waiting.
		if log := part.Topic.LocalLog(part.Partition); log != nil && b.options.Cluster.LeaseValid() {
			return log, nil
		}
	case err == nil && !local && !part.NoRedirect:
		at := slices.IndexFunc(p.ISR, func(broker int32) bool { return f.inRack(image, broker) })
		if ends := log.Frontiers(); at >= 0 && ends.Start <= part.Offset && part.Offset <= ends.HighWatermark && b.options.Cluster.LeaseValid() {
			part.Redirected, part.PreferredReplica = true, p.ISR[at]
		}
	}
	return log, err
}

// beyondReplica reports whether an offset above the local log end may exist on another broker. The consumer must then
// find the leader instead of resetting its position.
func (f *Fetch) beyondReplica(asked *FetchPart, part *engine.ReadPart) bool {
	cluster := f.broker.options.Cluster
	if cluster == nil || !errors.Is(part.Err, engine.ErrOffsetOutOfRange) || part.Offset < part.Frontiers.Start {
		return false
	}
	role := part.Log.State().Role.Kind
	return role == engine.RoleFollower || role == engine.RoleLeader && (!cluster.LeaseValid() || asked.Topic.Partitions[asked.Partition].Provisional())
}

func (f *Fetch) countRack() {
	if len(f.rack) == 0 {
		return
	}
	counter, bytes := &f.broker.racks.cross, 0
	if f.inRack(f.broker.Image(), f.broker.options.NodeID) {
		counter = &f.broker.racks.same
	}
	for i := range f.Parts {
		bytes += f.Parts[i].Bytes
	}
	counter.Add(int64(bytes))
}
