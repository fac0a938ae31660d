package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/frontend/security"
)

// checkSecurityApplied rejects a configuration that skipped a variable which asks for protection.
func (c *Config) checkSecurityApplied(variables []variable) error {
	for _, v := range variables {
		if v.asksForSecurity() && !slices.Contains(c.notes.applied, v.name) {
			return fmt.Errorf("%s is a security setting and cannot be skipped: %w", v.name, errors.Join(c.notes.skipped...))
		}
	}
	return nil
}

func (v variable) asksForSecurity() bool {
	switch {
	case v.value == "", v.setting == security.InterBrokerListener, v.rank == 0 && slices.Contains(clientSettings, v.setting):
		return false
	case v.setting == "kafka-addr", v.setting == protocolMapSetting, v.setting == security.InterBrokerProtocol:
		return slices.ContainsFunc(splitList(strings.ToUpper(v.value)), func(item string) bool {
			name, mapped, _ := strings.Cut(item, ":") // SSL:SSL in the protocol map turns nothing on
			return name != mapped && (strings.Contains(item, "SSL") || strings.Contains(item, "SASL"))
		})
	}
	if security.IsAuxiliary(v.setting) {
		return new(Config).Set(v.setting, v.value) != nil
	}
	_, known := security.Find(v.setting)
	return known || errors.Is(new(Config).Set(v.setting, v.value), errUnmetSecurity)
}

// isMisspeltSecurity reports whether an unknown variable can only have been meant to protect the broker.
func (v variable) isMisspeltSecurity() bool {
	near := strings.HasPrefix(v.setting, "authorizer.cl") || strings.HasPrefix(v.setting, "ssl.client.au")
	return near || strings.HasPrefix(v.setting, "listener.name.") && (strings.Contains(v.setting, ".ssl.") || strings.Contains(v.setting, ".sasl."))
}
