package server

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"ringlog/meta"
)

// docs/reference/configuration.md lists every broker, topic and group setting.
func TestConfigurationPage(t *testing.T) {
	var page strings.Builder
	escape := strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`, "\n", " ").Replace
	row := func(name, value, inCluster, description string) {
		if inCluster != "" {
			value += "; " + inCluster + " in a cluster"
		}
		if description == "" {
			t.Errorf("setting %s has no description", name)
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s |\n", name, escape(cmp.Or(value, "none")), escape(description))
	}
	const header = "\n| Name | Default | Description |\n|---|---|---|\n"
	page.WriteString(header)
	for _, setting := range Settings() {
		description := setting.Documentation
		if setting.Kafka != "" && setting.Kafka != setting.Name {
			description += " Kafka name: `" + setting.Kafka + "`."
		}
		if key, ok := meta.BrokerConfigKey(cmp.Or(setting.Kafka, setting.Name)); ok && key.Dynamic {
			description += " Dynamic."
		}
		row(setting.Name, setting.Default, setting.ClusterDefault, description)
	}
	section := func(title string, keys []*meta.ConfigKey) {
		page.WriteString("\n## " + title + "\n" + header)
		for _, key := range keys {
			row(key.Name, key.Default, key.ClusterDefault, key.Documentation)
		}
	}
	section("Topic settings", meta.TopicConfigKeys())
	section("Group settings", meta.GroupConfigKeys())
	comparePage(t, "../docs/reference/configuration.md", "## Broker settings\n", page.String())
}
