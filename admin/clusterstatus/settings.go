package clusterstatus

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/health"
	"ringlog/meta"
)

// readSettings leaves the settings unknown if the broker does not disclose them.
func (b *Broker) readSettings(ctx context.Context, broker kmsg.Requestor) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(b.ID)}}
	if response, err := request.RequestWith(ctx, broker); err == nil && len(response.Resources) == 1 {
		b.facts.Settings = effectiveSettings(response.Resources[0].Configs)
		for _, config := range response.Resources[0].Configs {
			if config.Source == kmsg.ConfigSourceDynamicBrokerConfig {
				b.facts.Overrides = append(b.facts.Overrides, config.Name)
			}
		}
	}
}

// effectiveSettings resolves synonyms, so that log.retention.hours=1 equals log.retention.ms=3600000.
func effectiveSettings(configs []kmsg.DescribeConfigsResponseResourceConfig) map[string]string {
	settings, byName := map[string]string{}, map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, config := range configs {
		if config.Value == nil {
			continue
		}
		if byName[config.Name] = config; health.IsShared(config.Name, config.Source == kmsg.ConfigSourceDefaultConfig) {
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
