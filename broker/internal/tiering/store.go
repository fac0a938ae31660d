package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/tier"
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
func (s *Service) confirmOnFollowers(ctx context.Context, log meta.RemoteLog, from, to int64) error {
	image := s.Image()
	topic, exists := image.TopicByID(log.Topic)
	if !exists {
		return meta.ErrStaleRemoteLog
	}
	var calls errgroup.Group
	for _, node := range topic.Partitions[log.Partition].ISR {
		if node == s.NodeID || !s.Clustered {
			continue
		}
		calls.Go(func() error {
			request := confirmRequest{log.Topic, log.Partition, log.Version, from, to}
			switch response, err := s.tierConfirm.Call(ctx, node, request); {
			case err != nil:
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

func (s *Service) serveTierConfirm(ctx context.Context, q confirmRequest) (confirmResponse, error) {
	err := s.Await(ctx, func(image *meta.Image) bool { return image.RemoteLog(q.Topic, q.Partition).Version >= q.Version })
	if err == nil {
		if err = ErrNoRemoteStore; s.Tier != nil {
			err = s.Tier.Confirm(ctx, s.Image().RemoteLog(q.Topic, q.Partition), q.From, q.To)
		}
	}
	if err != nil {
		return confirmResponse{err.Error(), errors.Is(err, tier.ErrWaiting)}, nil
	}
	return confirmResponse{}, nil
}

// DeleteLimit implements replication.Options.DeleteLimit.
func (s *Service) DeleteLimit(id meta.TopicID, partition int32, from, to int64) int64 {
	image := s.Image()
	if required := image.RequiredStart(id, partition, to); required > from || s.Tier == nil {
		return required
	}
	return s.Tier.DeleteLimit(image.RemoteLog(id, partition), from, to)
}

func (s *Service) commitStore(ctx context.Context, change meta.ChangeRemoteStore) error {
	_, err := s.ProposeChangeWithin(ctx, remoteCommitTimeout, change)
	return err
}

func RequestsTakeover(a *meta.ConfigAlteration) bool {
	return a.Scope == meta.ConfigOfBroker && slices.ContainsFunc(a.Changes, func(c meta.ConfigChange) bool { return c.Name == tier.TakeoverConfig })
}

// TakeStore requests a takeover of the remote store and waits for the controller to carry it out. It also releases holds.
func (s *Service) TakeStore(ctx context.Context, a *meta.ConfigAlteration, validateOnly bool) error {
	change := a.Changes[0]
	reject := func(reason string) error {
		return &meta.ConfigError{Name: tier.TakeoverConfig, Value: change.Value, Reason: reason}
	}
	mode := map[string]meta.StoreTakeover{tier.TakeIfComplete: meta.TakeoverIfComplete, tier.TakeAcceptingLoss: meta.TakeoverAcceptingLoss}[change.Value]
	switch {
	case len(a.Changes) > 1 || a.Replace || change.Op != meta.ConfigSet || mode == meta.NoTakeover && change.Value != tier.ReleaseHolds:
		return reject("use ringlog tier take")
	case s.Tier == nil:
		return reject("ringlog.remote.url is not set on this broker")
	case change.Value == tier.ReleaseHolds && validateOnly:
		return nil
	case change.Value == tier.ReleaseHolds:
		if err := s.Tier.Release(ctx); err != nil {
			return reject(err.Error())
		}
		return nil
	}
	if validateOnly {
		return nil
	}
	for store := s.Image().RemoteStore(); store.Takeover != mode; store = s.Image().RemoteStore() {
		store.Version, store.Takeover, store.Rejection = store.Version+1, mode, ""
		if err := s.commitStore(ctx, meta.ChangeRemoteStore{Store: store}); err == nil {
			break
		} else if !errors.Is(err, meta.ErrStaleRemoteStore) || ctx.Err() != nil {
			return err
		}
	}
	if err := s.Await(ctx, func(image *meta.Image) bool { return image.RemoteStore().Takeover == meta.NoTakeover }); err != nil {
		return reject("the takeover is not finished and continues; see ringlog tier status")
	}
	if reason := s.Image().RemoteStore().Rejection; reason != "" {
		return reject(reason + "; check the mount and ringlog.remote.url on the controller, or use --accept-loss")
	}
	return nil
}
