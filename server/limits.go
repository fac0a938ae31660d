package server

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"ringlog/meta"
)

// followLimits has the listener keep to the limits of connections that are set dynamically, until
// cancel. It also warns once of each dynamic setting that weakens a guarantee.
func (s *Server) followLimits() (cancel func()) {
	inForce := [2]int{int(s.config.integer("max.connections")), int(s.config.integer("max.connections.per.ip"))}
	overridesKey, _ := meta.BrokerConfigKey(addressLimitsSetting)
	overridesInForce := s.config.defaults.DescribeBroker(overridesKey).Value
	var warned []SettingWarning
	return s.controller.Subscribe(meta.NewImage(), func(delta meta.Delta, image *meta.Image) {
		if len(delta.BrokerConfigsChanged) == 0 {
			return
		}
		weakening := s.config.dynamicWeakeningWarnings(image)
		s.logSettingWarnings(slices.DeleteFunc(slices.Clone(weakening), func(w SettingWarning) bool { return slices.Contains(warned, w) }))
		warned = weakening
		defaults := s.config.defaults.WithDynamic(image, s.config.nodeID)
		if overrides := defaults.DescribeBroker(overridesKey).Value; overrides != overridesInForce {
			overridesInForce = overrides
			s.logSettingWarnings(s.applyAddressLimits(context.Background(), overrides))
		}
		total, perAddress := s.limit(defaults, "max.connections"), s.limit(defaults, "max.connections.per.ip")
		now := [2]int{total, perAddress}
		if now == inForce {
			return // another configuration was changed
		}
		inForce = now
		s.config.Logger.Info("connection limits applied", "max.connections", total, "max.connections.per.ip", perAddress)
		s.descriptors.connectionsMax.Store(int64(total))
		s.listener.SetLimits(total, perAddress)
	})
}

// limit is what holds for a configuration that is a number above 0. One that a newer version stored
// and this one cannot read counts as not set.
func (s *Server) limit(defaults *meta.Defaults, name string) int {
	key, known := meta.BrokerConfigKey(name)
	if !known {
		panic("server: no broker configuration " + name)
	}
	number, err := strconv.Atoi(strings.TrimSpace(defaults.DescribeBroker(key).Value))
	if err != nil || number < 1 {
		return int(s.config.integer(name))
	}
	return number
}
