package native

import (
	"slices"
	"time"

	"ringlog/broker"
	"ringlog/broker/clientmetrics"
	"ringlog/internal/base/apistats"
	wire "ringlog/internal/nativewire"
)

// apis has the Kafka API under which each control request is counted. Ping, Session and RenewSession have none.
var apis = map[wire.Kind]apistats.API{
	wire.KindAuthenticate:    apistats.SASLAuthenticate,
	wire.KindMetadata:        apistats.Metadata,
	wire.KindCreateTopic:     apistats.CreateTopics,
	wire.KindCreateTopicV2:   apistats.CreateTopics,
	wire.KindPrepareDelete:   apistats.Metadata,
	wire.KindDeleteTopic:     apistats.DeleteTopics,
	wire.KindGroupSession:    apistats.ConsumerGroupDescribe,
	wire.KindDescribeGroup:   apistats.ConsumerGroupDescribe,
	wire.KindCountDead:       apistats.DescribeShareGroupOffsets,
	wire.KindListDead:        apistats.DescribeShareGroupOffsets,
	wire.KindRedrive:         apistats.AlterShareGroupOffsets,
	wire.KindInitProducer:    apistats.InitProducerID,
	wire.KindListOffsets:     apistats.ListOffsets,
	wire.KindFindCoordinator: apistats.FindCoordinator,
	wire.KindHeartbeat:       apistats.ConsumerGroupHeartbeat,
	wire.KindCommit:          apistats.OffsetCommit,
	wire.KindCommitted:       apistats.OffsetFetch,
	wire.KindTxnCommit:       apistats.TxnOffsetCommit,
	wire.KindEndTxn:          apistats.EndTxn,
	wire.KindListTopics:      apistats.Metadata,
	wire.KindEpochEnd:        apistats.OffsetForLeaderEpoch,
	wire.KindHeartbeatV2:     apistats.ConsumerGroupHeartbeat,
	wire.KindCommitV2:        apistats.OffsetCommit,
	wire.KindCommittedV2:     apistats.OffsetFetch,
}

func (c *call) count(began time.Time, response wire.Message, err error) {
	api, counted := apis[c.header.Kind]
	if !counted {
		return
	}
	stats, failed := c.protocol.options.Stats, err != nil
	if result, ok := response.(*wire.PositionsV2); ok && err == nil {
		response = &result.Offsets
	}
	if result, ok := response.(*wire.Positions); ok && err == nil {
		for _, p := range result.Positions {
			if failed = failed || p.Code != 0; p.Code == 0 && api == apistats.OffsetCommit {
				stats.Committed()
			}
		}
	}
	stats.Request(api, began, failed)
}

func (c *produceCall) count(parts []broker.ProducePart, failed bool) {
	stats := c.session.protocol.options.Stats
	stats.Request(apistats.Produce, c.began, failed)
	for i := range parts {
		if part := &parts[i]; part.SkewMillis != 0 && part.Err == nil {
			stats.Skew(part.Topic.Name, part.Partition, c.session.clientID, part.SkewMillis)
		}
	}
}

// count counts each cycle of a subscription as one Fetch.
func (t *stream) count() {
	failed := slices.ContainsFunc(t.push.fetch.Parts, func(part broker.FetchPart) bool { return part.Err != nil })
	t.session.protocol.options.Stats.Request(apistats.Fetch, t.began, failed)
	t.session.client.Count(clientmetrics.Now(), time.Since(t.began), clientmetrics.Sample{Fetch: true})
}
