package broker

import (
	"context"
	"sync"

	"ringlog/engine"
)

// lagLoadsMax is how many logs are read at a time. The shard then serves them with one wakeup.
const lagLoadsMax = 16

// lagLoad is what lagLook.observe needs from the engine for one position.
type lagLoad struct {
	topic     *Topic
	partition int32
	log       *engine.Log
	offset    int64

	status  *engine.LogStatus
	millis  int64
	stamped bool
}

// load fills the caches of lagLook.observe for the positions that this broker leads. observe repeats what fails here.
func (l *lagLook) load(ctx context.Context, positions []lagPosition) {
	b, loads := l.broker, make([]lagLoad, 0, lagLoadsMax)
	for _, at := range positions {
		topic, err := b.TopicByID(at.Topic)
		if err != nil {
			continue
		}
		log, err := b.leaderLog(topic, at.Partition, LeaderEpochAny)
		if err != nil {
			continue
		}
		if frontiers := log.Frontiers(); at.Offset < frontiers.Start || at.Offset >= frontiers.HighWatermark {
			continue
		}
		load := lagLoad{topic: topic, partition: at.Partition, log: log, offset: at.Offset, status: l.logs[log.ID()]}
		if load.millis, load.stamped = l.knownTimestamp(lagRecord{log.ID(), at.Offset}); load.stamped && load.status != nil {
			continue
		}
		if loads = append(loads, load); len(loads) == lagLoadsMax {
			l.runLoads(ctx, loads)
			loads = loads[:0]
		}
	}
	l.runLoads(ctx, loads)
}

func (l *lagLook) runLoads(ctx context.Context, loads []lagLoad) {
	if len(loads) == 0 || ctx.Err() != nil {
		return
	}
	l.pause(ctx)
	var running sync.WaitGroup
	for i := range loads {
		load := &loads[i]
		running.Go(func() {
			if !load.stamped {
				load.millis, load.stamped = l.read(ctx, load.log, load.offset)
			}
			if load.status != nil {
				return
			}
			if status, err := l.broker.Status(ctx, load.topic, load.partition); err == nil {
				load.status = &status
			}
		})
	}
	running.Wait()
	for _, load := range loads {
		if load.status != nil {
			l.logs[load.log.ID()] = load.status
		}
		if load.stamped {
			l.timestamps[lagRecord{load.log.ID(), load.offset}] = load.millis
		}
	}
}
