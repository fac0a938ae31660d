package broker

import "ringlog/meta"

// TopicDeleted reports whether the topic's salvage is dropped.
func (b *Broker) TopicDeleted(id meta.TopicID) bool { return b.repair.Salvage.TopicDeleted(id) }
