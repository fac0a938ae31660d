package kafka

// The key store settings of a listener belong to one node, which checks and stores them itself (security.KeyStores). They
// arrive among the settings of a broker, and are taken out before the rest goes to the metadata quorum.
//
// With bootstrap.controllers, Kafka's admin client sends the settings of every node to the active controller, so that
// endpoint forwards them. A broker's listeners do not: the peer port may protect passwords less than the client's connection.

import (
	"context"
	"errors"
	"slices"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// ErrKeyStoresUnconfirmed is returned by Options.ForwardKeyStores if the node has failed or has not responded.
var ErrKeyStoresUnconfirmed = errors.New("the key store change was not confirmed")

// takeKeyStoreChanges moves the changes of a node's key stores out of a. It returns nil if this endpoint has none to make.
func (p *Protocol) takeKeyStoreChanges(a *meta.ConfigAlteration) *meta.ConfigAlteration {
	own := a.Broker == p.broker.NodeID()
	if p.keyStores == nil || a.Scope != meta.ConfigOfBroker || a.Broker == meta.EveryBroker || !own && p.forwardKeyStores == nil {
		return nil
	}
	taken := *a
	taken.Changes = slices.DeleteFunc(slices.Clone(a.Changes), func(c meta.ConfigChange) bool { return !security.IsRenewalSetting(c.Name) })
	if len(taken.Changes) == 0 && !(own && taken.Replace) {
		return nil
	}
	a.Changes = slices.DeleteFunc(a.Changes, func(c meta.ConfigChange) bool { return security.IsRenewalSetting(c.Name) })
	return &taken
}

// alterKeyStores makes or checks the changes that takeKeyStoreChanges has returned.
func (c *call) alterKeyStores(ctx context.Context, a *meta.ConfigAlteration, validateOnly bool) (err error) {
	p := c.session.protocol
	if a.Broker == p.broker.NodeID() {
		err = p.keyStores.Alter(p.broker.Image(), a, validateOnly)
	} else {
		err = p.forwardKeyStores(ctx, a, validateOnly)
	}
	if err != nil || validateOnly {
		return ofScope(a.Scope, err)
	}
	c.access().AuditBrokerConfig(meta.ConfigAlteration{Broker: a.Broker, Changes: a.Changes})
	return nil
}
