package kafka

// UpdateFeatures (key 57): versions 0 to 2.
//
//	0    raises finalized feature levels (KIP-584)
//	1    upgrade type; validate only (KIP-778)
//	2    one error for the whole request (KIP-1022)
//
// Only ringlog.version can change, and only upwards. Any error fails the whole request.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

var fixedFeatures = map[string]int16{"group.version": groupVersionMax, "transaction.version": transactionVersionMax, "share.version": shareVersionMax,
	"streams.version": streamsVersionMax}

func updateFeatures(ctx context.Context, c *call, request *kmsg.UpdateFeaturesRequest, response *kmsg.UpdateFeaturesResponse) {
	ctx, cancel := within(ctx, request.TimeoutMillis)
	defer cancel()
	if response.ErrorCode, response.ErrorMessage = c.answerTo(c.updateFeatures(ctx, request)); response.ErrorCode != 0 {
		return
	}
	serveMirrorTag(ctx, c, &request.UnknownTags, &response.UnknownTags, !request.ValidateOnly)
	serveUnlistedLogsTag(ctx, c, request, &response.UnknownTags)
	if !request.ValidateOnly {
		serveResumeExpiry(ctx, c, &request.UnknownTags, &response.UnknownTags)
	}
	for _, update := range request.FeatureUpdates {
		response.Results = append(response.Results, kmsg.UpdateFeaturesResponseResult{Feature: update.Feature})
	}
}

func (c *call) updateFeatures(ctx context.Context, request *kmsg.UpdateFeaturesRequest) error {
	var level *meta.FeatureLevel
	for _, update := range request.FeatureUpdates {
		switch fixed, known := fixedFeatures[update.Feature]; {
		case update.Feature == adminwire.Level && level != nil:
			return fmt.Errorf("%w: feature %s is named twice", errInvalidRequest, adminwire.Level)
		case update.Feature == adminwire.Level && !isUpgrade(request.Version, update) && meta.FeatureLevel(update.MaxVersionLevel) > c.session.protocol.broker.Image().Level():
			return fmt.Errorf("%w to %d: only an upgrade raises it, and this request is not one", meta.ErrCannotFinalize, update.MaxVersionLevel)
		case update.Feature == adminwire.Level:
			level = new(meta.FeatureLevel(update.MaxVersionLevel))
		case !known:
			return fmt.Errorf("%w: unknown feature %q", meta.ErrCannotFinalize, clip(update.Feature))
		case update.MaxVersionLevel != fixed:
			return fmt.Errorf("%w: %s is always at level %d", meta.ErrCannotFinalize, update.Feature, fixed)
		}
	}
	if level == nil {
		return nil
	}
	return c.session.protocol.broker.FinalizeLevel(ctx, *level, request.ValidateOnly)
}

func isUpgrade(version int16, update kmsg.UpdateFeaturesRequestFeatureUpdate) bool {
	if version == 0 {
		return !update.AllowDowngrade
	}
	return update.UpgradeType == adminwire.Upgrade
}

// describeVersion responds to adminwire.VersionTag in a DescribeCluster request.
func describeVersion(c *call, request, response *kmsg.Tags) {
	request.Each(func(tag uint32, _ []byte) {
		if tag != adminwire.VersionTag {
			return
		}
		response.Set(tag, []byte(c.session.protocol.broker.Version()))
		if !c.session.protocol.broker.Image().Clustered() {
			response.Set(adminwire.StandaloneTag, nil)
		}
		describeBacklog(c, response)
	})
}

// nameLevel adds the cluster's feature level to an ApiVersions response.
func nameLevel(c *call, response *kmsg.ApiVersionsResponse) {
	level := int16(c.session.protocol.broker.Image().Level())
	response.SupportedFeatures = append(response.SupportedFeatures,
		kmsg.ApiVersionsResponseSupportedFeature{Name: adminwire.Level, MinVersion: int16(meta.LevelInitial), MaxVersion: int16(meta.LevelMax)})
	response.FinalizedFeatures = append(response.FinalizedFeatures,
		kmsg.ApiVersionsResponseFinalizedFeature{Name: adminwire.Level, MinVersionLevel: level, MaxVersionLevel: level})
}
