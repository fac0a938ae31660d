package broker

import (
	"context"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/internal/tier"
	"ringlog/meta"
)

// tieredLog implements tier.Log. It must be comparable.
type tieredLog struct {
	broker    *Broker
	log       *engine.Log
	topic     meta.TopicID
	partition int32
}

func uploadPace(l tier.Log) pacing.Pace { return l.(tieredLog).log.BackgroundPace() }

func (l tieredLog) Status(ctx context.Context) (engine.LogStatus, error) {
	return l.broker.engine.Status(ctx, l.log.ID())
}

// Read copies, so that a slow store pins none of the engine's memory.
func (l tieredLog) Read(ctx context.Context, dst []byte, offset int64, bytesMax int) ([]byte, error) {
	for {
		read := &engine.Read{Parts: []engine.ReadPart{{Log: l.log, Offset: offset, BytesMax: bytesMax}}, BytesMax: bytesMax, Aside: true}
		if err := l.broker.node.AwaitRead(ctx, read); err != nil {
			return nil, err
		}
		part := &read.Parts[0]
		for _, batches := range part.Batches {
			dst = append(dst, batches...)
		}
		final := part.Bytes > 0 || offset >= part.Frontiers.HighWatermark
		read.Release()
		if topic, exists := l.broker.Image().TopicByID(l.topic); exists {
			if err := l.checkAgainstGaps(&topic.Partitions[l.partition], offset, dst); err != nil {
				return nil, err
			}
		}
		if final {
			return dst, nil
		}
		node.Sleep(ctx, node.EmptyAnswerPause)
	}
}

// checkAgainstGaps keeps what accept-gap has given up or aborted in other logs out of the store. batches begin at offset.
func (l tieredLog) checkAgainstGaps(p *meta.Partition, offset int64, batches []byte) error {
	if err := rejectGivenUp(l.log, p, batches); err != nil || len(p.GapTransactions) == 0 || l.broker.damage.lastCheck(p, l.log).hasAborts {
		return err
	}
	return l.broker.damage.rejectExposed(p, &engine.ReadPart{Log: l.log, Batches: [][]byte{batches}}, l.Aborted(offset, l.log.State().Next))
}

func (l tieredLog) Aborted(from, to int64) []engine.AbortedTxn { return l.log.Aborted(nil, from, to) }

func (l tieredLog) EpochEnd(ctx context.Context, epoch int32) (int32, int64, error) {
	return l.broker.engine.EpochEnd(ctx, l.log.ID(), epoch)
}

func (l tieredLog) AdvanceStart(ctx context.Context, offset int64) error {
	return l.broker.engine.AdvanceStart(ctx, l.log.ID(), offset)
}
