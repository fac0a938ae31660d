package queue

import (
	"context"

	"ringlog/meta"
)

// groupConfigs has a group's effective settings under each kind of defaults. Which of them holds is known to the
// coordinator, and to each share-partition from its load.
type groupConfigs struct{ kafka, ringlog, ringlogLatest meta.ShareGroupConfig }

// configure reads the group's settings. REQUIRES: shares.mu is held.
func (g *shareGroup) configure() {
	image, defaults := g.shares.View()
	set := image.GroupConfigs(g.id)
	configs := groupConfigs{
		kafka:         defaults.Queue(set, meta.QueueDefaultsKafka),
		ringlog:       defaults.Queue(set, meta.QueueDefaultsRinglog),
		ringlogLatest: defaults.Queue(set, meta.QueueDefaultsRinglogLatest),
	}
	if before := g.configs.Load(); before == nil || *before != configs {
		g.configs.Store(&configs)
	}
}

// config returns the same pointer until the group's settings change.
func (g *shareGroup) config(defaults meta.QueueDefaults) *meta.ShareGroupConfig {
	configs := g.configs.Load()
	switch defaults {
	case meta.QueueDefaultsRinglog:
		return &configs.ringlog
	case meta.QueueDefaultsRinglogLatest:
		return &configs.ringlogLatest
	}
	return &configs.kafka
}

func (s *Service) serveShareDefaults(ctx context.Context, groupID []byte) (meta.QueueDefaults, error) {
	return s.host.QueueDefaults(ctx, string(groupID))
}

// QueueDefaults returns the defaults of a share group, or Kafka's for any other id. It waits for the group's
// coordinator until ctx ends.
func (s *Service) QueueDefaults(ctx context.Context, groupID string) (meta.QueueDefaults, error) {
	image := s.Image()
	if _, exists := image.Topic(meta.OffsetsTopic); !exists || !image.Finalized(meta.FeatureQueueDefaults) {
		return meta.QueueDefaultsKafka, nil
	}
	var pause retryPause
	for {
		defaults, err := callCoordinator(ctx, s, groupID, s.calls.shareDefaults, []byte(groupID))
		if err == nil || !pause.wait(ctx) {
			return defaults, err
		}
	}
}
