package clusterstatus

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// sharedSettings should be equal on all brokers, like the defaults of topic settings.
var sharedSettings = []string{
	"default.replication.factor", "offsets.retention.minutes", "offsets.topic.replication.factor",
	"transaction.state.log.min.isr", "transaction.state.log.replication.factor",
}

// DifferingSetting is a setting on which brokers disagree. The replicas of a partition then keep or fsync different
// data, and behavior changes with the leader.
type DifferingSetting struct {
	// Name is that of the topic setting, if this is its default.
	Name   string           `json:"name"`
	Values map[int32]string `json:"values"` // by broker
}

// String lists the values in broker order.
func (d DifferingSetting) String() string {
	var values []string
	for _, id := range slices.Sorted(maps.Keys(d.Values)) {
		values = append(values, fmt.Sprintf("%s on broker %d", d.Values[id], id))
	}
	return d.Name + " is " + strings.Join(values, ", ")
}

// readSettings leaves the settings unknown if the broker does not disclose them.
func (b *Broker) readSettings(ctx context.Context, broker *kgo.Broker) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(b.ID)}}
	if response, err := request.RequestWith(ctx, broker); err == nil && len(response.Resources) == 1 {
		b.settings = effectiveSettings(response.Resources[0].Configs)
	}
}

// effectiveSettings resolves synonyms, so that log.retention.hours=1 equals log.retention.ms=3600000.
func effectiveSettings(configs []kmsg.DescribeConfigsResponseResourceConfig) map[string]string {
	settings, byName := map[string]string{}, map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, config := range configs {
		if config.Value == nil {
			continue
		}
		if byName[config.Name] = config; slices.Contains(sharedSettings, config.Name) {
			settings[config.Name] = strings.TrimSpace(*config.Value)
		}
	}
	for _, key := range meta.TopicConfigKeys() {
		strongest := kmsg.ConfigSourceDefaultConfig + 1 // stronger sources have lower numbers
		for _, synonym := range key.Synonyms {
			if config, ok := byName[synonym.Name]; ok && config.Source < strongest {
				strongest, settings[key.Name] = config.Source, inTopicUnit(*config.Value, synonym)
			}
		}
		if strongest == kmsg.ConfigSourceDefaultConfig && len(key.Synonyms) > 1 {
			settings[key.Name] = key.Default // whichever synonym a release happens to show it under
		}
	}
	return settings
}

func inTopicUnit(value string, synonym meta.ConfigSynonym) string {
	number, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil {
		return strings.Join(meta.ParseConfigList(value), ",")
	}
	if number > 0 {
		number *= synonym.Millis
	}
	return strconv.FormatInt(number, 10)
}

// addDifferingSettings compares each setting among the brokers that report it, which an older release may not.
func (s *Status) addDifferingSettings() {
	values := map[string]map[int32]string{}
	for _, b := range s.Brokers {
		for name, value := range b.settings {
			if values[name] == nil {
				values[name] = map[int32]string{}
			}
			values[name][b.ID] = value
		}
	}
	s.DifferingSettings = []DifferingSetting{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if distinct := slices.Compact(slices.Sorted(maps.Values(values[name]))); len(distinct) > 1 {
			s.DifferingSettings = append(s.DifferingSettings, DifferingSetting{name, values[name]})
		}
	}
}
