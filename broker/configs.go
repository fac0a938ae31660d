package broker

import "ringlog/meta"

// Defaults are the configurations that hold where a topic sets none, those set dynamically
// on this broker included.
func (b *Broker) Defaults() *meta.Defaults { return b.node.Defaults() }
