package meta

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// RecordNodeSettings stores a member's static settings that are DecidedByEither. Those of dedicated controllers become
// defaults of the brokers. Those of a broker show what it does not inherit. The result is an Applied.
type RecordNodeSettings struct {
	ID          int32
	DirectoryID [16]byte
	Settings    map[string]string
}

// SecuredSetting is also among the Settings of a broker that has ACLs or a secured listener.
const SecuredSetting = "secured"

// RecordedSecured reports whether a broker had SecuredSetting when it last recorded its settings.
func (i *Image) RecordedSecured(broker int32) bool {
	settings, _ := i.settingsOf(broker)
	return settings[SecuredSetting] != ""
}

// RecordedOpen reports whether a node is known to have last run without SecuredSetting. An open broker often records no
// settings at all. From FeatureDefaultSecurity on that is proof too, because every secured member of a cluster does.
func (i *Image) RecordedOpen(node int32) bool {
	settings, recorded := i.settingsOf(node)
	known := recorded || i.Clustered() && i.Finalized(FeatureDefaultSecurity)
	return known && settings[SecuredSetting] == ""
}

// MayHaveSecuredBroker reports whether a broker has recorded SecuredSetting, or has yet to record its settings.
func (i *Image) MayHaveSecuredBroker() bool {
	return !i.Finalized(FeatureControllerSettings) || slices.ContainsFunc(i.Brokers(), func(b *Broker) bool {
		settings, recorded := i.settingsOf(b.ID)
		return !recorded || settings[SecuredSetting] != ""
	})
}

const kindNodeSettings commandKind = 171

func (RecordNodeSettings) kind() commandKind { return kindNodeSettings }

func (command RecordNodeSettings) apply(c *change) (Result, error) {
	if _, err := c.next.joinedWith(command.ID, command.DirectoryID); err != nil {
		return nil, err
	}
	c.setNodeSettings(with(c.next.nodeSettings, command.ID, compareBrokerConfigsID, &BrokerConfigs{ID: command.ID, Configs: command.Settings}))
	c.refreshMinISR()
	return c.applied(), nil
}

func (c *change) setNodeSettings(all []*BrokerConfigs) {
	before := c.next.inherited
	if c.next.setNodeSettings(all); !maps.Equal(before, c.next.inherited) {
		c.delta.noteEveryBroker()
	}
}

func (d *Delta) noteEveryBroker() {
	if !slices.Contains(d.BrokerConfigsChanged, EveryBroker) {
		d.BrokerConfigsChanged = slices.Insert(d.BrokerConfigsChanged, 0, EveryBroker)
	}
}

func (i *Image) setNodeSettings(all []*BrokerConfigs) {
	i.nodeSettings, i.inherited = all, nil
	for _, node := range all {
		if m, _ := i.Member(node.ID); m.Role != RoleController {
			continue
		}
		for _, name := range sortedKeys(node.Configs) {
			if i.inherited == nil {
				i.inherited = map[string]string{}
			}
			if other, set := i.inherited[name]; !set || isSafer(node.Configs[name], other) {
				i.inherited[name] = node.Configs[name]
			}
		}
	}
	for _, m := range i.MembersWith(RoleController) {
		settings, _ := i.settingsOf(m.ID)
		maps.DeleteFunc(i.inherited, func(name, value string) bool { return settings[name] == "" && WeakensDurability(name, value) })
	}
}

// WeakensDurability reports whether one of the InheritableSettings is less safe than a cluster's default. Brokers inherit
// it only while every dedicated controller has recorded that setting. All nodes must compute the same result.
func WeakensDurability(name, value string) bool {
	number, _ := strconv.Atoi(value)
	switch name {
	case "unclean.leader.election.enable":
		return value == "true"
	case "min.insync.replicas":
		return number < 2
	case "default.replication.factor":
		return number < 3
	}
	return false
}

// isSafer decides between controllers that disagree, so that the result does not depend on which of them leads.
func isSafer(value, other string) bool {
	a, _ := strconv.Atoi(value)
	b, _ := strconv.Atoi(other)
	return a > b || value == "false"
}

func (i *Image) settingsOf(node int32) (settings map[string]string, recorded bool) {
	at, found := slices.BinarySearchFunc(i.nodeSettings, node, compareBrokerConfigsID)
	if !found {
		return nil, false
	}
	return i.nodeSettings[at].Configs, true
}

// InheritableSettings returns those of a node's static settings that are DecidedByEither.
func InheritableSettings(static map[string]string) map[string]string {
	settings := map[string]string{}
	for _, key := range brokerConfigs {
		if value, set := static[key.Name]; set && key.decider == DecidedByEither {
			settings[key.Name] = strings.ToLower(strings.TrimSpace(value))
		}
	}
	return settings
}

// LacksNodeSettings reports whether a member must propose a RecordNodeSettings. Without a dedicated controller, only
// one with a ProtectionsSetting or SecuredSetting does.
func (i *Image) LacksNodeSettings(node int32, settings map[string]string) bool {
	if !i.Finalized(FeatureControllerSettings) {
		return false
	}
	m, _ := i.Member(node)
	if stored, recorded := i.settingsOf(node); recorded || m.Role == RoleController {
		return !maps.Equal(stored, settings)
	}
	return len(i.MembersWith(RoleController)) > 0 || settings[ProtectionsSetting] != "" || settings[SecuredSetting] != ""
}

// staticMinISR is the min.insync.replicas that a broker has registered with or, once it is known to set none, inherits.
func (i *Image) staticMinISR(b *Broker) int32 {
	own, recorded := i.settingsOf(b.ID)
	_, chosen := minISRIn(own)
	if n, inherited := minISRIn(i.inherited); inherited && recorded && !chosen {
		return n
	}
	return b.MinISR
}

// WithDerived returns d with some static settings marked as not chosen by the operator, so that inherited ones replace them.
func (d *Defaults) WithDerived(names ...string) *Defaults {
	next := *d
	next.derived = names
	return &next
}

// inheritedFrom leaves out what this broker sets itself, and what only another release accepts.
func (d *Defaults) inheritedFrom(image *Image) map[string]string {
	inherited := maps.Clone(image.inherited)
	maps.DeleteFunc(inherited, func(name, value string) bool {
		key, known := BrokerConfigKey(name)
		_, own := d.layers[len(d.layers)-1].configs[name]
		return own && !slices.Contains(d.derived, name) || !known || key.decider != DecidedByEither || key.Check(value) != nil
	})
	return inherited
}

// Inherited returns the value of a static setting that this broker takes from the dedicated controllers, or "".
func (d *Defaults) Inherited(name string) string { return d.inherited[name] }

func (command RecordNodeSettings) encode(e *encoder) {
	e.signed(int64(command.ID))
	e.id(command.DirectoryID)
	e.texts(command.Settings)
}

func decodeRecordNodeSettings(d *decoder) Command {
	return RecordNodeSettings{ID: d.int32(), DirectoryID: d.id(), Settings: d.texts()}
}

func hasNodeSettings(image *Image) bool { return len(image.nodeSettings) > 0 }

func encodeNodeSettings(e *encoder, image *Image) {
	for _, m := range image.members {
		settings, recorded := image.settingsOf(m.ID)
		if e.boolean(recorded); recorded {
			e.texts(settings)
		}
	}
}

func decodeNodeSettings(d *decoder, image *Image) {
	var all []*BrokerConfigs
	for _, m := range image.members {
		if d.boolean() {
			all = append(all, &BrokerConfigs{ID: m.ID, Configs: d.texts()})
		}
	}
	image.setNodeSettings(all)
}
