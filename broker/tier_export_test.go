package broker

// LocalStart returns the start offset of this broker's replica of partition 0.
func (b *Broker) LocalStart(name string) int64 {
	topic, _ := b.Topic([]byte(name))
	return topic.LocalLog(0).Frontiers().Start
}
