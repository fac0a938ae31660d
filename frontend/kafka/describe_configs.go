package kafka

// DescribeConfigs (key 32): versions 1 to 4.
//
//	1    sources and synonyms (KIP-226)
//	3    types and documentation (KIP-569)
//	4    flexible
//
// Topics, groups (KIP-848), subscriptions (KIP-714), this broker and its logger are described; a broker's name is its node id. The
// empty name has what is set dynamically on all brokers. Values are
// never null but where there is none; secrets always are.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

// queueDefaultsTimeout is how long a request waits for the coordinators of its groups. It covers a failover.
const queueDefaultsTimeout = 15 * time.Second

func describeConfigs(ctx context.Context, c *call, asked *kmsg.DescribeConfigsRequest, answer *kmsg.DescribeConfigsResponse) {
	ctx, cancel := context.WithTimeout(ctx, queueDefaultsTimeout)
	defer cancel()
	for _, resource := range mergeResources(asked.Resources) {
		described := kmsg.NewDescribeConfigsResponseResource()
		described.ResourceType, described.ResourceName = resource.ResourceType, resource.ResourceName
		configs, err := c.describeResource(ctx, resource)
		described.ErrorCode, described.ErrorMessage = c.answerTo(err)
		for _, value := range configs {
			described.Configs = append(described.Configs, describeConfig(value, asked))
		}
		answer.Resources = append(answer.Resources, described)
	}
}

// mergeResources returns each resource once, with the union of the names asked of it, so that a
// response is never larger than the configuration itself.
func mergeResources(asked []kmsg.DescribeConfigsRequestResource) []*kmsg.DescribeConfigsRequestResource {
	keyOf := func(r *kmsg.DescribeConfigsRequestResource) resourceKey {
		return resourceKey{r.ResourceType, r.ResourceName}
	}
	return merged(asked, keyOf, func(first, again *kmsg.DescribeConfigsRequestResource) {
		if len(first.ConfigNames) == 0 || len(again.ConfigNames) == 0 {
			first.ConfigNames = nil // all of them
		} else {
			first.ConfigNames = append(first.ConfigNames, again.ConfigNames...)
		}
	})
}

// resourceKey names a resource.
type resourceKey struct {
	kind kmsg.ConfigResourceType
	name string
}

// describeResource returns the configurations of one resource that were asked for.
func (c *call) describeResource(ctx context.Context, asked *kmsg.DescribeConfigsRequestResource) ([]meta.ConfigValue, error) {
	b := c.session.protocol.broker
	wanted := func(name string) bool {
		return len(asked.ConfigNames) == 0 || slices.Contains(asked.ConfigNames, name)
	}
	var values []meta.ConfigValue
	switch asked.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		if err := meta.CheckTopicName(asked.ResourceName); err != nil {
			return nil, err
		}
		topic, ok := b.Image().Topic(asked.ResourceName)
		if !ok {
			return nil, fmt.Errorf("%w: %s", broker.ErrUnknownTopic, asked.ResourceName)
		}
		for _, key := range meta.TopicConfigKeys() {
			if wanted(key.Name) {
				values = append(values, b.Defaults().DescribeTopic(topic, key))
			}
		}
	case kmsg.ConfigResourceTypeBroker:
		if asked.ResourceName == "" {
			return slices.DeleteFunc(meta.DescribeEveryBroker(b.Image()), func(v meta.ConfigValue) bool { return !wanted(v.Key.Name) }), nil
		}
		if asked.ResourceName != strconv.Itoa(int(b.NodeID())) {
			return nil, fmt.Errorf("%w: unexpected broker id, expected %d or an empty string, but received %s", broker.ErrUnknownBroker, b.NodeID(), clip(asked.ResourceName))
		}
		for _, key := range meta.BrokerConfigKeys() {
			if wanted(key.Name) {
				values = append(values, b.Defaults().DescribeBroker(key))
			}
		}
		whileSet := append(b.Defaults().DescribeInert(), c.session.protocol.keyStores.Describe()...)
		values = append(values, slices.DeleteFunc(whileSet, func(v meta.ConfigValue) bool { return !wanted(v.Key.Name) })...)
	case kmsg.ConfigResourceTypeBrokerLogger:
		loggers, err := c.session.protocol.describeLoggers(asked.ResourceName)
		return slices.DeleteFunc(loggers, func(v meta.ConfigValue) bool { return !wanted(v.Key.Name) }), err
	case kmsg.ConfigResourceTypeClientMetrics:
		if asked.ResourceName == "" {
			return nil, fmt.Errorf("%w: subscription name must not be empty", errInvalidRequest)
		}
		values = slices.DeleteFunc(b.Image().MetricsSubscription(asked.ResourceName).Describe(), func(v meta.ConfigValue) bool { return !wanted(v.Key.Name) })
	case kmsg.ConfigResourceTypeGroupConfig:
		if asked.ResourceName == "" {
			return nil, fmt.Errorf("%w: group name must not be empty", errInvalidRequest)
		}
		return describeGroupConfigs(ctx, b, asked.ResourceName, wanted)
	default:
		return nil, fmt.Errorf("%w: configurations of resource type %d are not supported", errInvalidRequest, asked.ResourceType)
	}
	return values, nil
}

// describeGroupConfigs asks the group's coordinator only if a value depends on the queue's defaults.
func describeGroupConfigs(ctx context.Context, b *broker.Broker, groupID string, wanted func(name string) bool) (values []meta.ConfigValue, err error) {
	configs := b.Image().GroupConfigs(groupID)
	keys := slices.DeleteFunc(slices.Clone(meta.GroupConfigKeys()), func(key *meta.ConfigKey) bool { return !wanted(key.Name) })
	defaults := meta.QueueDefaultsKafka
	if slices.ContainsFunc(keys, meta.DependsOnQueueDefaults) {
		if defaults, err = b.Queues().QueueDefaults(ctx, groupID); err != nil {
			return nil, err
		}
	}
	for _, key := range keys {
		values = append(values, b.Defaults().DescribeGroup(configs, defaults.Key(key)))
	}
	return values, nil
}

func describeConfig(value meta.ConfigValue, asked *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	described := kmsg.NewDescribeConfigsResponseResourceConfig()
	described.Name = value.Key.Name
	described.Value = shownValue(&value, value.Value)
	described.Source = configSource(value.Source)
	described.IsDefault = value.Source == meta.ConfigSourceDefault
	described.IsSensitive = value.Key.Sensitive
	described.ReadOnly = !value.Key.Dynamic
	described.ConfigType = kmsg.ConfigType(value.Key.Type)
	if asked.IncludeDocumentation {
		described.Documentation = &value.Key.Documentation
	}
	if asked.IncludeSynonyms {
		for i := range value.Synonyms {
			synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			synonym.Name = value.Synonyms[i].Name
			synonym.Value = shownValue(&value, value.Synonyms[i].Value)
			synonym.Source = configSource(value.Synonyms[i].Source)
			described.ConfigSynonyms = append(described.ConfigSynonyms, synonym)
		}
	}
	return described
}

func shownValue(value *meta.ConfigValue, text string) *string {
	if value.Null || value.Key.Sensitive {
		return nil
	}
	return &text
}

func configSource(source meta.ConfigSource) kmsg.ConfigSource {
	switch source {
	case meta.ConfigSourceTopic:
		return kmsg.ConfigSourceDynamicTopicConfig
	case meta.ConfigSourceGroup:
		return kmsg.ConfigSourceGroupConfig
	case meta.ConfigSourceSubscription:
		return kmsg.ConfigSourceClientMetricsConfig
	case meta.ConfigSourceLogger:
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	case meta.ConfigSourceBrokerDynamic:
		return kmsg.ConfigSourceDynamicBrokerConfig
	case meta.ConfigSourceEveryBroker:
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case meta.ConfigSourceBroker:
		return kmsg.ConfigSourceStaticBrokerConfig
	case meta.ConfigSourceDefault:
		return kmsg.ConfigSourceDefaultConfig
	}
	panic(fmt.Sprintf("kafka: configuration source %d", source))
}
