package server

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"ringlog/admin/endpoint"
	"ringlog/broker/tier"
	"ringlog/internal/base/params"
)

// tierPageTime is how long one request works before it ends its page.
const tierPageTime = time.Second

func (s *Server) tierResources() []endpoint.Resource {
	return s.whenReady([]endpoint.Resource{{Name: "tier", Get: s.tierResource, Parameters: endpoint.ListParameters},
		{Name: "tier-verify", Get: s.tierVerifyResource, Parameters: params.Texts("topic", "partition", "offset").Switches("warnings"), Costly: true},
		{Name: "tier-held", Get: func(ctx context.Context, _ endpoint.Question) (any, error) { return s.broker.Tiers().Held(ctx) }, Costly: true}})
}

// tierResource lists the partitions of tiered topics. A page holds whole topics.
func (s *Server) tierResource(ctx context.Context, question endpoint.Question) (any, error) {
	page, until := tier.StatusPage{Partitions: []tier.Status{}}, time.Now().Add(tierPageTime)
	if remote := s.broker.Tier(); remote != nil && !s.broker.Image().UsesRemoteStore() {
		if err := remote.Mismatch(); err != nil {
			page.StoreMismatch = err.Error()
		}
	}
	for topic := range s.broker.Image().TopicsFrom(question.After) {
		if topic.Name == question.After {
			continue
		}
		page.Partitions = append(page.Partitions, s.broker.Tiers().Status(ctx, topic.Name)...)
		if len(page.Partitions) >= question.Limit || time.Now().After(until) {
			page.Next = topic.Name
			break
		}
	}
	return &page, nil
}

func (s *Server) tierVerifyResource(ctx context.Context, question endpoint.Question) (any, error) {
	partition, badPartition := strconv.ParseUint(question.Value("partition"), 10, 31)
	offset, badOffset := strconv.ParseUint(cmp.Or(question.Value("offset"), "0"), 10, 63)
	if badPartition != nil || badOffset != nil {
		return nil, fmt.Errorf("%w: use /v1/tier-verify?topic=NAME&partition=NUMBER&offset=NUMBER", endpoint.ErrBadQuestion)
	}
	topic, err := s.broker.Topic([]byte(question.Value("topic")))
	if err != nil || !topic.Config.Tier.Enabled || int(partition) >= len(topic.Partitions) || s.broker.Tier() == nil {
		return nil, fmt.Errorf("tiered partition %d of %q: %w", partition, question.Value("topic"), endpoint.ErrNotFound)
	}
	page, err := s.broker.Tier().Verify(ctx, topic.ID, int32(partition), int64(offset), time.Now().Add(tierPageTime))
	if err == nil && page.Done && question.Value("warnings") == "true" {
		page.Warnings = s.broker.Tier().StoreWarnings(ctx)
	}
	return page, err
}
