package kafka

// The key store settings of a listener belong to one node, which checks and stores them itself (security.KeyStores). They
// arrive among the settings of a broker, and are taken out before the rest goes to the metadata quorum.

import (
	"slices"

	"ringlog/internal/security"
	"ringlog/meta"
)

// takeKeyStoreChanges moves the changes of this node's key stores out of a. It returns nil if there is nothing to change.
func (p *Protocol) takeKeyStoreChanges(a *meta.ConfigAlteration) *meta.ConfigAlteration {
	if p.keyStores == nil || a.Scope != meta.ConfigOfBroker || a.Broker != p.broker.NodeID() {
		return nil
	}
	taken := *a
	taken.Changes = slices.DeleteFunc(slices.Clone(a.Changes), func(c meta.ConfigChange) bool { return !security.IsRenewalSetting(c.Name) })
	if len(taken.Changes) == 0 && !taken.Replace {
		return nil
	}
	a.Changes = slices.DeleteFunc(a.Changes, func(c meta.ConfigChange) bool { return security.IsRenewalSetting(c.Name) })
	return &taken
}

// alterKeyStores makes or checks the changes that takeKeyStoreChanges has returned.
func (c *call) alterKeyStores(a *meta.ConfigAlteration, validateOnly bool) error {
	p := c.session.protocol
	if err := p.keyStores.Alter(p.broker.Image(), a, validateOnly); err != nil || validateOnly {
		return ofScope(a.Scope, err)
	}
	c.access().AuditBrokerConfig(meta.ConfigAlteration{Broker: a.Broker, Changes: a.Changes})
	return nil
}
