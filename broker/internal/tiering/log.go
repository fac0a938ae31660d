package tiering

import (
	"context"

	"ringlog/broker/internal/node"
	"ringlog/broker/tier"
	"ringlog/engine"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// tieredLog implements tier.Log. It must be comparable.
type tieredLog struct {
	service   *Service
	log       *engine.Log
	topic     meta.TopicID
	partition int32
}

// Log returns a local log as a source of uploads.
func (s *Service) Log(log *engine.Log, topic meta.TopicID, partition int32) tier.Log {
	return tieredLog{s, log, topic, partition}
}

func (l tieredLog) Status(ctx context.Context) (engine.LogStatus, error) {
	return l.service.Engine.Status(ctx, l.log.ID())
}

// Read copies, so that a slow store pins none of the engine's memory.
func (l tieredLog) Read(ctx context.Context, dst []byte, offset int64, bytesMax int) ([]byte, error) {
	for {
		read := &engine.Read{Parts: []engine.ReadPart{{Log: l.log, Offset: offset, BytesMax: bytesMax}}, BytesMax: bytesMax, Aside: true, Background: true}
		if err := l.service.AwaitRead(ctx, read); err != nil {
			return nil, err
		}
		part := &read.Parts[0]
		for _, batches := range part.Batches {
			dst = append(dst, batches...)
		}
		final := part.Bytes > 0 || offset >= part.Frontiers.HighWatermark
		read.Release()
		if topic, exists := l.service.Image().TopicByID(l.topic); exists {
			if err := l.service.options.CheckUpload(l.log, &topic.Partitions[l.partition], offset, dst); err != nil {
				return nil, err
			}
		}
		if final {
			return dst, nil
		}
		pacing.Sleep(ctx, node.EmptyAnswerPause)
	}
}

func (l tieredLog) Aborted(from, to int64) []engine.AbortedTxn { return l.log.Aborted(nil, from, to) }

func (l tieredLog) EpochEnd(ctx context.Context, epoch int32) (int32, int64, error) {
	return l.service.Engine.EpochEnd(ctx, l.log.ID(), epoch)
}

func (l tieredLog) AdvanceStart(ctx context.Context, offset int64) error {
	return l.service.Engine.AdvanceStart(ctx, l.log.ID(), offset)
}
