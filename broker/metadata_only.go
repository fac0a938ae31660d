package broker

import (
	"context"
	"time"

	"ringlog/meta"
)

// NewMetadataOnly returns the Broker of a dedicated controller, which has no logs or coordinators and is neither started
// nor closed. It supports reading the metadata and the quorum, and changing settings, access, members, assignments, leaders
// and the feature level. publish must be given each image, from one goroutine at a time.
//
// It needs NodeID, Controller, Cluster.Call, Defaults, Quorum, Finalize and Logger.
func NewMetadataOnly(o Options) (b *Broker, publish func(*meta.Image)) {
	o.Clock = func() (int64, bool) { return time.Now().UnixMilli(), false }
	b = &Broker{options: o, began: time.Now(), log: o.Logger, closing: context.Background()}
	b.initNode()
	b.initParts() // they serve peer calls
	r := &b.reconciler
	r.broker, r.static = b, o.Defaults
	return b, func(image *meta.Image) {
		r.setDefaults(image)
		r.publish(image)
	}
}
