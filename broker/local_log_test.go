package broker

import "ringlog/engine"

// LocalLog lets external tests act on one replica behind the broker's back.
func (b *Broker) LocalLog(topic *Topic, partition int32) (engine.API, *engine.Log) {
	return b.engine, topic.LocalLog(partition)
}
