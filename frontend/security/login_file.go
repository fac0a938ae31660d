package security

import (
	"maps"
	"slices"
	"strings"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
)

// loginModules are the modules whose options a listener reads, by mechanism.
var loginModules = map[string]string{mechanismPlain: jaas.PlainModule, mechanismOAuth: jaas.OAuthModule, kerberos.Mechanism: jaas.KerberosModule}

func loginSetting(listener, mechanism string) string {
	return normalize(listenerPrefix + listener + "." + mechanism + "." + jaasConfig)
}

// hasOwnLogin reports whether sasl.jaas.config is set with the prefix of a listener and a mechanism.
func (s Settings) hasOwnLogin(mechanism string, listeners ...string) bool {
	return slices.ContainsFunc(listeners, func(listener string) bool { return s[loginSetting(listener, mechanism)] != "" })
}

// readsLoginFile reports whether a JAAS file applies to a mechanism of a listener. As in Kafka, only
// sasl.jaas.config with a listener and mechanism prefix takes precedence over the file.
func (s scope) readsLoginFile(mechanism string) bool {
	return slices.Contains(split(strings.ToUpper(s.get(saslMechanisms)), ","), mechanism) && !s.settings.hasOwnLogin(mechanism, s.names...)
}

func anyPassword(string) bool { return true }

// WithLoginFile returns the settings of a listener together with its entries of a JAAS file. A PLAIN
// entry without users is skipped. names are those of NewListener.
func (s Settings) WithLoginFile(file jaas.File, names ...string) Settings {
	merged, in := Settings{}, scope{s, names}
	maps.Copy(merged, s)
	for mechanism, module := range loginModules {
		entry, found := jaas.Merge(file.ServerSection(names...), module)
		maps.DeleteFunc(entry.Options, func(_, value string) bool { return isPlaceholder(value) })
		if found && in.readsLoginFile(mechanism) && (mechanism != mechanismPlain || hasUser(entry.Options, anyPassword)) {
			merged[loginSetting(names[0], mechanism)] = entry.Text()
		}
	}
	return merged
}

// LoginFileProblem says why a listener with PLAIN lacks users that the operator may expect, or "".
// severe says that a configured user cannot log in.
func (s Settings) LoginFileProblem(file jaas.File, listener string) (problem string, severe bool) {
	in := scope{s, []string{listener}}
	if file == nil || !in.readsLoginFile(mechanismPlain) {
		return "", false
	}
	entry, found := jaas.Merge(file.ServerSection(listener), jaas.PlainModule)
	options := jaas.Options(in.get(jaasConfig))
	displaced := maps.Clone(options)
	maps.DeleteFunc(displaced, func(option, value string) bool { return entry.Options[option] == value })
	switch {
	case hasUser(entry.Options, isPlaceholder), hasUser(entry.Options, placeholder.MatchString):
		return "a password in the JAAS file contains a placeholder", true
	case hasUser(entry.Options, anyPassword) && hasUser(displaced, anyPassword):
		return "the JAAS file takes precedence over " + jaasConfig + " without a mechanism prefix, as in Kafka", true
	case !found && !hasUser(options, anyPassword):
		return "the JAAS file has no KafkaServer section with Kafka's PlainLoginModule for it", false
	}
	return "", false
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
