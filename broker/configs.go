package broker

import (
	"math"

	"ringlog/broker/internal/node"
	"ringlog/meta"
)

// Defaults are the configurations that hold where a topic sets none, those set dynamically
// on this broker included.
func (b *Broker) Defaults() *meta.Defaults { return b.node.Defaults() }

// fetchBytesMax reads fetch.max.bytes, which meta.NewDefaults has checked.
func fetchBytesMax(d *meta.Defaults) int {
	return int(min(node.ConfigInteger(d, "fetch.max.bytes"), math.MaxInt32))
}
