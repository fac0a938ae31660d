package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/bulk"
	"ringlog/meta"
)

// deletingSettings are the topic settings that stricterLimits depends on.
var deletingSettings = []string{"cleanup.policy", "retention.ms", "retention.bytes", "ringlog.retention.strict", "ringlog.retention.timestamp",
	"min.compaction.lag.ms", "delete.retention.ms", "remote.storage.enable"}

// deletingNames has those settings and their synonyms on brokers.
var deletingNames = func() map[string]bool {
	names := map[string]bool{}
	for _, name := range deletingSettings {
		names[name] = true
		key, _ := meta.TopicConfigKey(name)
		for _, synonym := range key.Synonyms {
			names[synonym.Name] = true
		}
	}
	return names
}()

// brokerSources are where a topic's defaults come from, strongest first.
var brokerSources = []kmsg.ConfigSource{kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig, kmsg.ConfigSourceStaticBrokerConfig}

// layers has the values of deletingNames that each source sets.
type layers map[kmsg.ConfigSource]map[string]string

func layersOf(resource kadm.ResourceConfig) layers {
	l := layers{}
	add := func(source kmsg.ConfigSource, name string, value *string) {
		if value == nil || !deletingNames[name] {
			return
		}
		if l[source] == nil {
			l[source] = map[string]string{}
		}
		l[source][name] = *value
	}
	for _, config := range resource.Configs {
		for _, synonym := range config.Synonyms {
			add(synonym.Source, synonym.Key, synonym.Value)
		}
	}
	return l
}

// changed returns a copy with the changes applied to one source.
func (l layers) changed(source kmsg.ConfigSource, changes []meta.ConfigChange, keyOf func(string) (*meta.ConfigKey, bool)) layers {
	var relevant []meta.ConfigChange
	for _, change := range changes {
		if key, known := keyOf(change.Name); known && deletingNames[change.Name] {
			change.Base = key.Default
			relevant = append(relevant, change)
		}
	}
	next := maps.Clone(l)
	next[source] = meta.ApplyConfigChanges(l[source], relevant)
	return next
}

// brokerSettings merges the broker's sources. For each topic setting, the strongest source with any of its synonyms wins.
func (l layers) brokerSettings() map[string]string {
	settings := map[string]string{}
	for _, name := range deletingSettings {
		key, _ := meta.TopicConfigKey(name)
	sources:
		for _, source := range brokerSources {
			for _, synonym := range key.Synonyms {
				if value, set := l[source][synonym.Name]; set {
					settings[synonym.Name] = value
					break sources
				}
			}
		}
	}
	return settings
}

// topic returns the topic's own settings.
func (l layers) topic() *meta.Topic {
	return &meta.Topic{Configs: l[kmsg.ConfigSourceDynamicTopicConfig]}
}

// stricterByTopic resolves a change of topics. It skips those for which the broker will reject the change.
func stricterByTopic(ctx context.Context, client *kgo.Client, change Change) (map[string]limits, error) {
	described, err := bulk.TopicConfigs(ctx, kadm.NewClient(client), change.Topics)
	if err != nil {
		return nil, fmt.Errorf("describing configurations: %w", err)
	}
	stricter := map[string]limits{}
	for _, resource := range described {
		if bulk.IsDeleted(resource.Err) {
			continue
		}
		before := layersOf(resource)
		after := before.changed(kmsg.ConfigSourceDynamicTopicConfig, change.Settings, meta.TopicConfigKey)
		defaults, err := meta.NewDefaults(before.brokerSettings())
		if err = cmp.Or(resource.Err, err); err != nil {
			return nil, fmt.Errorf("configuration of topic %q: %w", resource.Name, err)
		}
		if meta.CheckTopicConfigs(after.topic().Configs) != nil {
			continue
		}
		if l := stricterLimits(defaults.Topic(before.topic()), defaults.Topic(after.topic())); l.any() {
			stricter[resource.Name] = l
		}
	}
	return stricter, nil
}

// stricterByDefaults resolves a change of broker settings for all topics.
func stricterByDefaults(ctx context.Context, client *kgo.Client, change Change) (map[string]limits, error) {
	admin := kadm.NewClient(client)
	brokers, err := brokerLayers(ctx, admin)
	if err != nil {
		return nil, err
	}
	before, err := clusterDefaults(brokers)
	if err != nil {
		return nil, err
	}
	for id, l := range brokers {
		switch change.Broker {
		case id:
			brokers[id] = l.changed(kmsg.ConfigSourceDynamicBrokerConfig, change.Settings, meta.BrokerConfigKey)
		case meta.EveryBroker:
			brokers[id] = l.changed(kmsg.ConfigSourceDynamicDefaultBrokerConfig, change.Settings, meta.BrokerConfigKey)
		}
	}
	after, err := clusterDefaults(brokers)
	if err != nil {
		return nil, nil // the broker will reject the value
	}
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing topics: %w", err)
	}
	overrides, err := topicOverrides(ctx, client, topics.Names())
	if err != nil {
		return nil, err
	}
	stricter := map[string]limits{}
	for name, topic := range overrides {
		if l := stricterLimits(before.Topic(topic), after.Topic(topic)); l.any() {
			stricter[name] = l
		}
	}
	return stricter, nil
}

// topicOverrides returns the topics' own settings. A topic whose settings the user may not describe counts as having none.
func topicOverrides(ctx context.Context, client *kgo.Client, topics []string) (map[string]*meta.Topic, error) {
	overrides := map[string]*meta.Topic{}
	for part := range slices.Chunk(topics, bulk.NamesMax) {
		request := kmsg.NewPtrDescribeConfigsRequest() // kadm would stop at the first denial
		for _, name := range part {
			request.Resources = append(request.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: deletingSettings})
		}
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return nil, fmt.Errorf("describing configurations: %w", err)
		}
		for _, resource := range response.Resources {
			err := kerr.ErrorForCode(resource.ErrorCode)
			if err != nil && !bulk.IsDeleted(err) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
				return nil, fmt.Errorf("configuration of topic %q: %w", resource.ResourceName, err)
			}
			topic := &meta.Topic{Configs: map[string]string{}}
			for _, config := range resource.Configs {
				if config.Source == kmsg.ConfigSourceDynamicTopicConfig && config.Value != nil {
					topic.Configs[config.Name] = *config.Value
				}
			}
			overrides[resource.ResourceName] = topic
		}
	}
	return overrides, nil
}

func brokerLayers(ctx context.Context, admin *kadm.Client) (map[int32]layers, error) {
	listed, err := admin.ListBrokers(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing brokers: %w", err)
	}
	brokers := map[int32]layers{}
	for _, id := range listed.NodeIDs() {
		described, err := admin.DescribeBrokerConfigs(ctx, id)
		for _, resource := range described {
			brokers[id], err = layersOf(resource), cmp.Or(err, resource.Err)
		}
		if err != nil {
			return nil, fmt.Errorf("configuration of broker %d: %w", id, err)
		}
	}
	return brokers, nil
}

// clusterDefaults combines the brokers' settings as the brokers do: the value that keeps records longest applies.
func clusterDefaults(brokers map[int32]layers) (*meta.Defaults, error) {
	var own *meta.Defaults
	peers := map[int32]meta.RetentionSettings{}
	for id, l := range brokers {
		defaults, err := meta.NewDefaults(l.brokerSettings())
		if err != nil {
			return nil, fmt.Errorf("configuration of broker %d: %w", id, err)
		}
		own, peers[id] = defaults, defaults.RetentionSettings()
	}
	if own == nil {
		return nil, errors.New("no broker is running")
	}
	return own.WithPeers(peers).WithDynamic(meta.NewImage(), meta.EveryBroker), nil
}
