package server

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// kafkaSettingsText lists the broker settings of Kafka 0.8 to 4.4 that are not in Settings, to tell
// them from misspelt names. Each group starts with the reason, which the documentation shows.
//
//go:embed kafka_settings.txt
var kafkaSettingsText string

var kafkaSettings = func() (names []string) {
	for line := range strings.Lines(kafkaSettingsText) {
		if !strings.HasPrefix(line, "#") {
			names = append(names, strings.Fields(line)...)
		}
	}
	return names
}()

// toleratedSettings were ignored by earlier releases, so an invalid value must not stop the broker.
var toleratedSettings = append(shareSettings(),
	"transaction.state.log.min.isr", addressLimitsSetting, "connection.failed.authentication.delay.ms",
	"group.coordinator.rebalance.protocols", "log.cleaner.enable",
)

func shareSettings() (names []string) {
	for _, key := range meta.BrokerConfigKeys() {
		if strings.HasPrefix(key.Name, "group.share.") || strings.HasPrefix(key.Name, "errors.deadletterqueue.") {
			names = append(names, key.Name)
		}
	}
	return names
}

func (c *Config) noteInvalid(name, reason string) {
	c.noteValue(name, &SettingWarning{name, "invalid value: " + reason, "the value is ignored", "correct the value", true})
}

// pluginPrefixes begin the settings of ZooKeeper and of Kafka's plugins and distributions.
var pluginPrefixes = []string{
	"zookeeper.", "confluent.", "cruise.control.", "kafka.metrics.", "kafka.csv.metrics.", "kafka.ganglia.", "kafka.timeline.",
	"external.kafka.", "password.encoder.", "rsm.config.", "rlmm.config.", "prometheus.metrics.reporter.",
}

// securitySwitches maps the settings that turn on a security feature to the value that does not.
var securitySwitches = map[string]string{
	"authorizer.class.name":          "",
	"allow.everyone.if.no.acl.found": "true",
	"alter.config.policy.class.name": "",
	"create.topic.policy.class.name": "",
	"principal.builder.class":        "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
	"super.users":                    "",
	"ssl.engine.factory.class":       "",
	"client.quota.callback.class":    "",
	"max.connection.creation.rate":   "2147483647",

	"sasl.server.callback.handler.class": "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
}

var (
	errUnknownSetting = errors.New("there is no setting")
	errUnmetSecurity  = errors.New("this security setting is not supported; remove it to run without that protection")
)

// ignoreKafkaSetting records a Kafka setting that has no effect here. It rejects one that asks
// for security, and returns unknown if Kafka has no such setting either.
func (c *Config) ignoreKafkaSetting(name, value string, unknown error) error {
	if _, ok := security.Find(name); ok { // with a listener prefix
		return inSetting(name, c.setSecurity(name, value))
	}
	if c.setListenerLimit(name, value) {
		return nil
	}
	perListener := strings.HasPrefix(name, listenerPrefix)
	for setting, off := range securitySwitches {
		if (name == setting || perListener && strings.HasSuffix(name, "."+setting)) && value != "" && !strings.EqualFold(value, off) {
			return fmt.Errorf("%s: %w", name, errUnmetSecurity) // the value may be a secret
		}
	}
	isPlugin := slices.ContainsFunc(pluginPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	if !(perListener && endsInSetting(name)) && !isPlugin && !slices.Contains(kafkaSettings, name) {
		return unknown
	}
	c.notes.ignored = with(c.notes.ignored, name, value)
	return nil
}

// endsInSetting reports whether a known setting follows the listener prefix of name. A misspelt
// one could leave the listener unprotected.
func endsInSetting(name string) bool {
	return settingAfterListener(name) != "" || slices.ContainsFunc(kafkaSettings, func(setting string) bool { return strings.HasSuffix(name, "."+setting) })
}

// settingAfterListener returns the name in Settings that follows the listener prefix of name, or "".
func settingAfterListener(name string) (longest string) {
	if !strings.HasPrefix(name, listenerPrefix) {
		return ""
	}
	for _, setting := range Settings() {
		for _, known := range []string{setting.Name, setting.Kafka} {
			if strings.HasSuffix(name, "."+known) && len(known) > len(longest) {
				longest = known
			}
		}
	}
	return longest
}
