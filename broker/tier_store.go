package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/internal/cluster/rpc"
	"ringlog/internal/tier"
	"ringlog/meta"
)

// confirmRequest asks a follower whether it can read the offsets [From, To) from its store.
type confirmRequest struct {
	Topic     [16]byte
	Partition int32
	Version   uint64
	From, To  int64
}

type confirmResponse struct {
	Error   string
	Waiting bool
}

// confirmOnFollowers returns nil if the other in-sync replicas can read the offsets [from, to) from their stores.
func (b *Broker) confirmOnFollowers(ctx context.Context, log meta.RemoteLog, from, to int64) error {
	image := b.Image()
	topic, exists := image.TopicByID(log.Topic)
	if !exists {
		return meta.ErrStaleRemoteLog
	}
	var calls errgroup.Group
	for _, node := range topic.Partitions[log.Partition].ISR {
		if node == b.options.NodeID || b.options.Cluster == nil {
			continue
		}
		calls.Go(func() error {
			request := confirmRequest{log.Topic, log.Partition, log.Version, from, to}
			switch response, err := b.calls.tierConfirm.Call(ctx, node, request); {
			case err != nil && !errors.Is(err, rpc.ErrUnsupported):
				return fmt.Errorf("asking broker %d to check its store: %w", node, err)
			case response.Waiting:
				return fmt.Errorf("broker %d: %w", node, tier.ErrWaiting)
			case response.Error != "":
				return fmt.Errorf("broker %d: %s", node, response.Error)
			}
			return nil
		})
	}
	return calls.Wait()
}

func (b *Broker) serveTierConfirm(ctx context.Context, q confirmRequest) (confirmResponse, error) {
	err := b.node.Await(ctx, func(image *meta.Image) bool { return image.RemoteLog(q.Topic, q.Partition).Version >= q.Version })
	if err == nil {
		if err = errNoRemoteStore; b.tier != nil {
			err = b.tier.Confirm(ctx, b.Image().RemoteLog(q.Topic, q.Partition), q.From, q.To)
		}
	}
	if err != nil {
		return confirmResponse{err.Error(), errors.Is(err, tier.ErrWaiting)}, nil
	}
	return confirmResponse{}, nil
}

// deleteLimit implements replication.Options.DeleteLimit.
func (b *Broker) deleteLimit(id meta.TopicID, partition int32, from, to int64) int64 {
	image := b.Image()
	if required := image.RequiredStart(id, partition, to); required > from || b.tier == nil {
		return required
	}
	return b.tier.DeleteLimit(image.RemoteLog(id, partition), from, to)
}

func (b *Broker) commitStore(ctx context.Context, change meta.ChangeRemoteStore) error {
	ctx, cancel := context.WithTimeout(ctx, remoteCommitTimeout)
	defer cancel()
	_, err := b.node.ProposeChange(ctx, change)
	return err
}

func (b *Broker) awaitFor(ctx context.Context, timeout time.Duration, done func(*meta.Image) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return b.node.Await(ctx, done) == nil
}

func requestsTakeover(a *meta.ConfigAlteration) bool {
	return a.Scope == meta.ConfigOfBroker && slices.ContainsFunc(a.Changes, func(c meta.ConfigChange) bool { return c.Name == tier.TakeoverConfig })
}

// takeStore requests a takeover of the remote store and waits for the controller to carry it out. It also releases holds.
func (b *Broker) takeStore(ctx context.Context, a *meta.ConfigAlteration, validateOnly bool) error {
	change := a.Changes[0]
	reject := func(reason string) error {
		return &meta.ConfigError{Name: tier.TakeoverConfig, Value: change.Value, Reason: reason}
	}
	mode := map[string]meta.StoreTakeover{tier.TakeIfComplete: meta.TakeoverIfComplete, tier.TakeAcceptingLoss: meta.TakeoverAcceptingLoss}[change.Value]
	switch {
	case len(a.Changes) > 1 || a.Replace || change.Op != meta.ConfigSet || mode == meta.NoTakeover && change.Value != tier.ReleaseHolds:
		return reject("use ringlog tier take")
	case b.tier == nil:
		return reject("ringlog.remote.url is not set on this broker")
	case change.Value == tier.ReleaseHolds && validateOnly:
		return nil
	case change.Value == tier.ReleaseHolds:
		if err := b.tier.Release(ctx); err != nil {
			return reject(err.Error())
		}
		return nil
	}
	if err := b.Image().RequireFeature(meta.FeatureStoreClaims); err != nil || validateOnly {
		return err
	}
	for s := b.Image().RemoteStore(); s.Takeover != mode; s = b.Image().RemoteStore() {
		s.Version, s.Takeover, s.Rejection = s.Version+1, mode, ""
		if err := b.commitStore(ctx, meta.ChangeRemoteStore{Store: s}); err == nil {
			break
		} else if !errors.Is(err, meta.ErrStaleRemoteStore) || ctx.Err() != nil {
			return err
		}
	}
	if err := b.node.Await(ctx, func(image *meta.Image) bool { return image.RemoteStore().Takeover == meta.NoTakeover }); err != nil {
		return reject("the takeover is not finished and continues; see ringlog tier status")
	}
	if reason := b.Image().RemoteStore().Rejection; reason != "" {
		return reject(reason + "; check the mount and ringlog.remote.url on the controller, or use --accept-loss")
	}
	return nil
}
