package security

import (
	"maps"
	"slices"
	"strings"

	"ringlog/internal/security/jaas"
)

// loginModules are the modules whose options a listener reads, by mechanism.
var loginModules = map[string]string{mechanismPlain: jaas.PlainModule, mechanismOAuth: jaas.OAuthModule}

func loginSetting(listener, mechanism string) string {
	return normalize(listenerPrefix + listener + "." + mechanism + "." + jaasConfig)
}

// hasOwnLogin reports whether sasl.jaas.config is set with the prefix of a listener and a mechanism.
func (s Settings) hasOwnLogin(mechanism string, listeners ...string) bool {
	return slices.ContainsFunc(listeners, func(listener string) bool { return s[loginSetting(listener, mechanism)] != "" })
}

// WithLoginFile returns the settings of a listener together with its entries of a JAAS file.
// As in Kafka, only sasl.jaas.config with a listener and mechanism prefix takes precedence over the
// file. names are those of NewListener.
func (s Settings) WithLoginFile(file jaas.File, names ...string) Settings {
	merged := Settings{}
	maps.Copy(merged, s)
	for mechanism, module := range loginModules {
		if entry, found := jaas.Merge(file.ServerSection(names...), module); found && !s.hasOwnLogin(mechanism, names...) {
			maps.DeleteFunc(entry.Options, func(_, value string) bool { return isPlaceholder(value) })
			merged[loginSetting(names[0], mechanism)] = entry.Text()
		}
	}
	return merged
}

// isPlaceholder reports whether a password is one that anybody could guess from a template.
func isPlaceholder(password string) bool { return strings.HasPrefix(password, "${") }

// LoginFileProblem says why a listener with PLAIN lacks users that the operator may expect, or "".
func (s Settings) LoginFileProblem(file jaas.File, listener string) string {
	in := scope{s, []string{listener}}
	if file == nil || s.hasOwnLogin(mechanismPlain, listener) || !slices.Contains(split(strings.ToUpper(in.get(saslMechanisms)), ","), mechanismPlain) {
		return ""
	}
	options := slices.Collect(maps.Keys(jaas.Options(in.get(jaasConfig))))
	settingHasUsers := slices.ContainsFunc(options, func(option string) bool { return strings.HasPrefix(option, "user_") })
	switch _, found := jaas.Merge(file.ServerSection(listener), jaas.PlainModule); {
	case found && settingHasUsers:
		return "the JAAS file takes precedence over " + jaasConfig + " without a mechanism prefix, as in Kafka"
	case !found && !settingHasUsers:
		return "the JAAS file has no KafkaServer section with Kafka's PlainLoginModule for it"
	}
	return ""
}

// MalformedLogins returns, by name, why Kafka would reject values of sasl.jaas.config.
func (s Settings) MalformedLogins() map[string]error {
	faults := map[string]error{}
	for name, value := range s {
		if strings.HasSuffix(name, jaasConfig) && value != "" {
			if _, err := jaas.Parse(value); err != nil {
				faults[name] = err
			}
		}
	}
	return faults
}
