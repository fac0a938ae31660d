package broker

import (
	"context"
	"errors"
	"slices"

	"ringlog/group"
	"ringlog/internal/cluster/rpc"
	"ringlog/lag"
	"ringlog/meta"
)

// lagPrefetchBatch is how many positions one call has. A leader pauses while it observes them, and serves one call at a time.
const lagPrefetchBatch = 128

// lagPosition is a group's position in any topic.
type lagPosition struct {
	Topic [16]byte
	group.Position
}

// prefetch observes the changed positions of many groups with few calls, for lagLook.partitions. It includes up to
// uncommittedMax positions without a commit. What it misses is requested group by group.
func (l *lagLook) prefetch(ctx context.Context, groups []group.GroupPositions, uncommittedMax int) {
	l.prefetched = map[lagPosition]*lag.PartitionLook{}
	byLeader := map[int32][]lagPosition{}
	var local []lagPosition
	for i := range groups {
		g := &groups[i]
		uncommittedMax -= l.uncommitted(g)
		for j := range g.Topics {
			topic, positions := l.topic(&g.Topics[j]), g.Topics[j].Partitions
			if topic == nil {
				continue
			}
			if uncommittedMax >= 0 {
				positions = allPositions(positions, len(topic.Partitions))
			}
			if _, unchanged := l.version(ctx, g.GroupID, topic, positions); unchanged {
				continue
			}
			for _, at := range positions {
				if leader, remote := l.remoteLeader(topic, at.Partition); remote && l.broker.options.Cluster != nil {
					byLeader[leader] = append(byLeader[leader], lagPosition{topic.ID, at})
				} else {
					local = append(local, lagPosition{topic.ID, at})
				}
			}
		}
	}
	for leader, positions := range byLeader {
		for batch := range slices.Chunk(positions, lagPrefetchBatch) {
			if err := l.prefetchFrom(ctx, leader, batch); err != nil { // release 50a6603 lacks the method
				l.unreachable[leader] = errors.Is(err, context.DeadlineExceeded)
				break
			}
		}
	}
	l.load(ctx, local)
}

// remoteLeader returns the leader of a partition if that is another broker, and has not failed in this round.
func (l *lagLook) remoteLeader(topic *Topic, partition int32) (leader int32, ok bool) {
	p, ok := topic.Partition(partition)
	if !ok {
		return meta.NoLeader, false
	}
	return p.Leader, p.Leader != l.broker.options.NodeID && p.Leader != meta.NoLeader && !l.unreachable[p.Leader]
}

func (l *lagLook) prefetchFrom(ctx context.Context, leader int32, positions []lagPosition) error {
	seen, err := l.broker.calls.lagObserveMany.Call(ctx, leader, positions)
	for i, look := range seen[:min(len(seen), len(positions))] {
		if look != nil {
			look.Observation.At = l.broker.lag.now() // rates need this broker's monotonic clock
			l.prefetched[positions[i]] = look
		}
	}
	return err
}

// serveObserveMany returns one observation for each position, nil where this broker does not lead.
func (w *lagWatch) serveObserveMany(ctx context.Context, positions []lagPosition) ([]*lag.PartitionLook, error) {
	ctx, cancel := context.WithTimeout(ctx, rpc.LagObserveMany.Timeout*3/5) // a partial response must arrive in time
	defer cancel()
	look := w.lockPeerLook()
	defer w.forPeers.Unlock()
	look.load(ctx, positions)
	seen := make([]*lag.PartitionLook, len(positions))
	for i, at := range positions {
		if topic, err := w.broker.TopicByID(at.Topic); err == nil {
			if one := look.forPeer(ctx, topic, []group.Position{at.Position}); len(one) > 0 {
				seen[i] = &one[0]
			}
		}
	}
	return seen, nil
}
