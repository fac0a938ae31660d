package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/meta"
)

// growths see to it that consumers miss nothing in new partitions: every group that reads the topic gets offset 0 there
// (group.PartitionsAdded).
//
//	CreatePartitions ─▶ image with a growth ─▶ coordinators are told ─▶ clients see the partitions
//	                          │                        │
//	                          │ a crash: told again    └─▶ offsets are committed ─▶ EndGrowths
//
// The order is all that it takes: whoever asks for an offset in a new partition has learned of it from
// the published image, and his question comes to the coordinator behind the notice.
type growths struct {
	// image is the newest that coordinators were told of; it may not be published yet. A coordinator that is loaded
	// in between has to know of its growths.
	image atomic.Pointer[meta.Image]
	// came wakes endGrowths.
	came chan struct{}
}

// checkRoom refuses partitions when the offsets that groups get in them would take more memory than groups may. Afterwards it is too
// late: a group without such an offset passes over records. Coordinators that are loading are waited for, since nobody knows before
// what their groups read; those that cannot load are not counted. The caller holds growing until the offsets are there.
func (g *groups) checkRoom(ctx context.Context, image *meta.Image, specs []PartitionsSpec) error {
	most := g.broker.options.GroupsBytesMax
	if most == 0 {
		return nil
	}
	var growing []group.GrowingTopic
	for i := range specs {
		if topic, ok := image.Topic(specs[i].Name); ok && int(specs[i].Count) > len(topic.Partitions) {
			growing = append(growing, group.GrowingTopic{Topic: topic, More: int(specs[i].Count) - len(topic.Partitions)})
		}
	}
	if len(growing) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.broker.options.TopicReadyTimeout)
	defer cancel()
	var measured []*group.FirstOffsetsMeasured
	for err := ErrCoordinatorLoading; errors.Is(err, ErrCoordinatorLoading) && ctx.Err() == nil; { // each time it is waited for a second
		measured, err = AskAllGroups[*group.FirstOffsetsMeasured](ctx, g.broker, func() any { return &group.MeasureFirstOffsets{Topics: growing} })
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: the coordinators of groups are still loading: %w", ErrControlPlane, err)
	}
	var needed int64
	for _, m := range measured {
		needed += m.Bytes
	}
	if left := max(most-g.runtime.NeededBytes(), 0); needed > left {
		return fmt.Errorf("%w: they need %d bytes, and %d are left; add fewer partitions, delete groups that nobody needs, or raise ringlog.groups.bytes",
			ErrNoRoomForOffsets, needed, left)
	}
	return nil
}

// newestImage returns the image that a new machine begins with.
func (g *groups) newestImage() *meta.Image {
	if announced := g.growths.image.Load(); announced != nil && announced.Index > g.broker.Image().Index {
		return announced
	}
	return g.broker.Image()
}

// announce tells the coordinators of partitions that clients are about to see. Calls come in the order of images.
func (g *groups) announce(image *meta.Image) {
	var told uint64
	if before := g.growths.image.Load(); before != nil {
		told = before.Index
	}
	if !slices.ContainsFunc(image.Growths(), func(growth *meta.Growth) bool { return growth.Index > told }) {
		return
	}
	g.growths.image.Store(image)
	g.runtime.Notify(&group.PartitionsAdded{Image: image})
	node.Signal(g.growths.came)
}

// endGrowths reports growths whose offsets are committed, until the broker is closed.
func (g *groups) endGrowths() {
	b := g.broker
	for {
		var again <-chan time.Time
		if index, pending := g.pendingGrowths(); pending {
			err := g.endGrowthsUpTo(index)
			if err == nil {
				continue
			}
			if !errors.Is(err, coord.ErrLoading) && !errors.Is(err, coord.ErrNotCoordinator) && b.closing.Err() == nil {
				b.node.LimitedLogger.Warn("offsets of consumer groups in new partitions are not committed yet", "error", err)
			}
			again = time.After(b.options.OfflineRetryInterval)
		}
		select {
		case <-b.closing.Done():
			return
		case <-g.growths.came:
		case <-again:
		}
	}
}

// pendingGrowths says whether this broker has growths to end, and up to which index of the metadata log.
func (g *groups) pendingGrowths() (index uint64, pending bool) {
	for _, growth := range g.newestImage().Growths() {
		if slices.Contains(growth.Brokers, g.broker.options.NodeID) {
			index, pending = max(index, growth.Index), true
		}
	}
	return index, pending
}

// endGrowthsUpTo waits until the coordinators of this broker have committed what the growths up to index want, and says so.
func (g *groups) endGrowthsUpTo(index uint64) error {
	b := g.broker
	ctx, cancel := context.WithTimeout(b.closing, b.options.TopicReadyTimeout)
	defer cancel()
	if err := b.node.AwaitIndex(ctx, index); err != nil {
		return err
	}
	topic, ok := b.Image().Topic(meta.OffsetsTopic)
	if !ok {
		return fmt.Errorf("%w: there is no topic %s", ErrNotCoordinator, meta.OffsetsTopic)
	}
	var pending []GroupAnswer
	for i := range topic.Partitions {
		if topic.Partitions[i].Leader == b.options.NodeID {
			pending = append(pending, g.ask(int32(i), new(group.AwaitFirstOffsets)))
		}
	}
	for _, p := range pending { // other than AskAllGroups this must not pass over a coordinator that is still to be
		if _, err := AwaitGroup[*group.FirstOffsetsWritten](ctx, p); err != nil {
			return err
		}
	}
	if _, err := b.options.Controller.Propose(ctx, meta.EndGrowths{Broker: b.options.NodeID, Index: index}); err != nil {
		return err
	}
	return b.node.Await(ctx, func(image *meta.Image) bool {
		return !slices.ContainsFunc(image.Growths(), func(growth *meta.Growth) bool {
			return growth.Index <= index && slices.Contains(growth.Brokers, b.options.NodeID)
		})
	})
}
