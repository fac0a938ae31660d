package broker

import (
	"context"

	"ringlog/group"
	"ringlog/group/txn"
	"ringlog/meta"
)

// ExpiryTime returns Now, and whether anything may be deleted because of its age at that time.
func (b *Broker) ExpiryTime() (nowMillis int64, ok bool) { return b.options.Clock() }

// ProducerExpirationMillis returns the producer.id.expiration.ms in effect. It does not block.
func (b *Broker) ProducerExpirationMillis() int64 { return b.producerExpirationMillis.Load() }

// SetPeerSettings replaces the static retention settings of the other brokers, and returns when logs and coordinators
// apply what keeps data longest. It may be called before Recover, and fails only after Close.
func (b *Broker) SetPeerSettings(peers map[int32]meta.RetentionSettings) error {
	r := &b.reconciler
	r.lockInTurn()
	defer r.mu.Unlock()
	r.static = b.options.Defaults.WithPeers(peers)
	if !r.started || b.closing.Err() != nil {
		return context.Cause(b.closing)
	}
	image, batch := b.Image(), r.newBatch(b.closing, 0)
	r.setDefaults(image)
	r.reconfigure(batch, meta.Delta{}, image)
	batch.finish(image, nil)
	r.publish(image)
	b.groups.runtime.Notify(&group.ConfigChanged{Config: groupConfig(r.defaults)})
	b.txns.Runtime.Notify(&txn.SetExpiration{Millis: r.defaults.Expiry(transactionExpirySetting)})
	return context.Cause(b.closing)
}

const transactionExpirySetting = "transactional.id.expiration.ms"

// setDefaults resolves the settings that hold under image. REQUIRES: mu is held.
func (r *reconciler) setDefaults(image *meta.Image) {
	r.defaults = r.static.WithDynamic(image, r.broker.options.NodeID)
	r.broker.producerExpirationMillis.Store(r.defaults.Expiry("producer.id.expiration.ms"))
}

// startupDefaults returns the settings with which Recover opens logs.
func (r *reconciler) startupDefaults(image *meta.Image) *meta.Defaults {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setDefaults(image)
	return r.defaults
}
