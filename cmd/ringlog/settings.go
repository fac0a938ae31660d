package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/meta"
	"ringlog/server"
)

// settingReport describes one setting of serve or of a topic; --json prints it as it is.
type settingReport struct {
	Name          string `json:"name"`
	KafkaName     string `json:"kafka_name,omitempty"` // empty when Kafka has no such setting
	Default       string `json:"default"`              // empty when the setting is then not set at all
	Documentation string `json:"documentation"`
	// ClusterDefault replaces Default in a cluster.
	ClusterDefault string `json:"cluster_default,omitempty"`
	// BrokerName is the broker's setting that gives topics their default; empty for settings of the broker itself.
	BrokerName string `json:"broker_name,omitempty"`
}

func newSettings(app *application) *cobra.Command {
	var ofTopics bool
	command := &cobra.Command{
		Use:   "settings",
		Short: "List every setting of a broker or a topic, with its default",
		Long: `List every broker setting with its default, its description and any Kafka alias.

With --topic, list the settings for topic create --config, topic alter --set and
config set topic. No broker is needed; config list shows the values in effect.`,
		Example: `  ringlog settings
  ringlog settings --topic
  ringlog settings --json | jq -r '.[].name'`,
		Args: exactly(),
		RunE: app.runs(func(context.Context, []string) error {
			settings := brokerSettings()
			if ofTopics {
				settings = topicSettings()
			}
			return app.print(settings, func() {
				for _, setting := range settings {
					app.printSetting(setting)
				}
			})
		}),
	}
	command.Flags().BoolVar(&ofTopics, "topic", false, "list the settings of topics instead")
	return command
}

func brokerSettings() (settings []settingReport) {
	for _, setting := range server.Settings() {
		settings = append(settings, settingReport{Name: setting.Name, KafkaName: setting.Kafka, Default: setting.Default, ClusterDefault: setting.ClusterDefault, Documentation: setting.Documentation})
	}
	return settings
}

func topicSettings() (settings []settingReport) {
	for _, key := range meta.TopicConfigKeys() {
		setting := settingReport{Name: key.Name, Default: key.Default, ClusterDefault: key.ClusterDefault, Documentation: key.Documentation}
		if !strings.HasPrefix(key.Name, "ringlog.") {
			setting.KafkaName = key.Name
		}
		if len(key.Synonyms) > 0 {
			setting.BrokerName = key.Synonyms[0].Name
		}
		settings = append(settings, setting)
	}
	return settings
}

func (app *application) printSetting(setting settingReport) {
	var title strings.Builder
	title.WriteString(setting.Name)
	if setting.KafkaName != "" && setting.KafkaName != setting.Name {
		fmt.Fprintf(&title, ", Kafka's %s", setting.KafkaName)
	}
	value := setting.Default
	if setting.ClusterDefault != "" {
		value = fmt.Sprintf("%s in a cluster, %s standalone", setting.ClusterDefault, setting.Default)
	}
	switch {
	case setting.BrokerName != "":
		fmt.Fprintf(&title, " (default %s, or the broker's %s)", cmp.Or(value, "empty"), setting.BrokerName)
	case value == "":
		fmt.Fprint(&title, " (not set)")
	default:
		fmt.Fprintf(&title, " (default %s)", value)
	}
	fmt.Fprintln(app.output, fill("", word.FindAllString(title.String(), -1), "\n  ", helpColumns))
	fmt.Fprintln(app.output, wrap("    ", setting.Documentation, helpColumns))
}
