package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/cluster"
	"ringlog/meta"
)

const (
	rolesSetting     = "process.roles"
	defaultKafkaAddr = "127.0.0.1:9092"
)

// role returns process.roles.
func (c *Config) role() meta.Role {
	switch roles := translateKafkaValue(rolesSetting, c.Broker[rolesSetting]); {
	case c.Cluster.Learner, roles == meta.RoleBroker.String():
		return meta.RoleBroker
	case roles == meta.RoleController.String():
		return meta.RoleController
	}
	return meta.RoleCombined
}

func (c *Config) isController() bool { return c.role() == meta.RoleController }

func (c *Config) clusterRole() cluster.Role {
	return cluster.Role{Wanted: c.role(), Stated: c.Cluster.Learner || c.Broker[rolesSetting] != ""}
}

// ensureRoleDefaults precedes the other defaults. Kafka's controllers may have metadata.log.dir without log.dirs.
func (c *Config) ensureRoleDefaults() {
	if c.isController() {
		setDefault(&c.DataDir, c.MetadataDir)
	} else if c.KafkaAddr == "" {
		c.KafkaAddr, c.defaultListener = defaultKafkaAddr, true
	}
}

// checkRole rejects a role that does not fit the list of peers.
func (r *resolved) checkRole(peers []peerEntry) error {
	isSelf := func(e peerEntry) bool {
		return e.id == r.nodeID || !r.peering.anyPort && e.address == r.peering.advertise(r.peering.listen)
	}
	switch roles, given := r.Broker[rolesSetting]; {
	case given && !r.Cluster.Learner && translateKafkaValue(rolesSetting, roles) != r.role().String():
		return fmt.Errorf("process.roles: %q is not broker, controller or broker,controller", roles)
	case r.isController() && len(peers) == 0:
		return errors.New("process.roles: with the controller role alone, controller.quorum.voters or controller.quorum.bootstrap.servers must list the controllers")
	case r.role() == meta.RoleBroker && (len(peers) == 0 || slices.ContainsFunc(peers, isSelf)):
		return errors.New("process.roles: with the broker role alone, controller.quorum.voters must list only other nodes; otherwise use broker,controller")
	}
	return nil
}

// clientSecurity summarizes the client listeners that a dedicated controller does not open. They still show that the
// operator wants a secured cluster.
type clientSecurity struct {
	secure bool // one has TLS or SASL
	login  bool // one authenticates its clients
}

// dropClientListeners keeps a dedicated controller from opening the client listeners of a configuration that it shares with brokers.
func (r *resolved) dropClientListeners() {
	if !r.isController() {
		return
	}
	for _, e := range r.clientEndpoints() {
		r.unopened = append(r.unopened, e.name+"://"+e.listen.String())
		protocol := cmp.Or(e.protocol, r.mappedProtocol(e.name), plaintext)
		r.unopenedSecurity.secure = r.unopenedSecurity.secure || protocol != plaintext
		r.unopenedSecurity.login = r.unopenedSecurity.login || r.security.Authenticates(protocol, e.name)
	}
	r.listeners, r.listenerConfig, r.native, r.added = nil, &listenerConfig{}, nil, nil
}

// isForBrokers reports whether this is a dedicated controller and a TLS or SASL setting may be meant for the brokers' listeners.
func (r *resolved) isForBrokers(setting string) bool {
	own := splitList(strings.Join([]string{peerListener, adminListener, r.ControllerListenerNames}, ","))
	return r.isController() && !slices.ContainsFunc(own, func(name string) bool {
		return strings.HasPrefix(variableName(setting), variableName(listenerPrefix+name+"."))
	})
}

func (r *resolved) controllerWarnings() (all []SettingWarning) {
	if len(r.unopened) > 0 {
		all = append(all, SettingWarning{Setting: rolesSetting, Problem: "a dedicated controller serves no clients",
			Consequence: "it does not open " + strings.Join(r.unopened, ", "), Remedy: "remove these listeners, or use broker,controller"})
	}
	for _, key := range meta.BrokerConfigKeys() {
		switch {
		case cmp.Or(r.Broker[key.Name], key.Default) == key.Default:
		case r.isController() && key.DecidedBy() == meta.DecidedByBroker:
			all = append(all, SettingWarning{Setting: key.Name, Problem: "this setting has no effect on a dedicated controller",
				Consequence: "the brokers' value applies", Remedy: "set it on the brokers, and remove it here"})
		case r.role() == meta.RoleBroker && key.DecidedBy() == meta.DecidedByController:
			all = append(all, SettingWarning{Setting: key.Name, Problem: "this setting has no effect on a broker without a vote",
				Consequence: "the active controller's value applies", Remedy: "set it on the controllers, and remove it here"})
		}
	}
	return all
}
