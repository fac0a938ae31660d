package broker

import (
	"testing"

	"ringlog/broker/tier/objstore"
)

// WrapRemoteStores applies wrap to the store of every broker that starts before the test ends.
func WrapRemoteStores(t *testing.T, wrap func(objstore.Store) objstore.Store) {
	open := openRemoteStore
	t.Cleanup(func() { openRemoteStore = open })
	openRemoteStore = func(config objstore.Config) (objstore.Store, error) {
		store, err := open(config)
		return wrap(store), err
	}
}

// HasTakenLead is that of tiering.Service for partition 0.
func (b *Broker) HasTakenLead(name string, epoch int32) bool {
	topic, _ := b.Topic([]byte(name))
	return b.tiers.HasTakenLead(topic.LocalLog(0), epoch)
}
