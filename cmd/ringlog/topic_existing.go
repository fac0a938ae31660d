package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/meta"
)

// wantedTopic is what `topic create` asks for. A count below 1 is the broker's default.
type wantedTopic struct {
	partitions, replicas int
	configs              map[string]*string
}

// compare returns a warning for each of the existing topics that is not as wanted.
func (w wantedTopic) compare(ctx context.Context, admin *kadm.Client, topics []string) map[string]string {
	if len(topics) == 0 {
		return nil
	}
	var (
		details             kadm.TopicDetails
		described           kadm.ResourceConfigs
		listErr, configsErr error
	)
	if w.partitions > 0 || w.replicas > 0 {
		details, listErr = admin.ListTopicsWithInternal(ctx, topics...)
	}
	if len(w.configs) > 0 {
		described, configsErr = admin.DescribeTopicConfigs(ctx, topics...)
	}
	configs := map[string]kadm.ResourceConfig{}
	for _, resource := range described {
		configs[resource.Name] = resource
	}
	warnings := map[string]string{}
	for _, topic := range topics {
		if err := cmp.Or(listErr, configsErr, details[topic].Err, configs[topic].Err); err != nil {
			warnings[topic] = "the topic was not changed, and could not be compared with the given values: " + inWords(err)
		} else if found := w.differences(details[topic].Partitions, configs[topic].Configs); len(found) > 0 {
			warnings[topic] = "the topic was not changed: " + strings.Join(found, "; ")
		}
	}
	return warnings
}

func (w wantedTopic) differences(partitions kadm.PartitionDetails, configs []kadm.Config) (found []string) {
	if w.partitions > 0 && len(partitions) != w.partitions {
		found = append(found, fmt.Sprintf("it has %s, not %d", count(len(partitions), "partition"), w.partitions))
	}
	if replicas := partitions.NumReplicas(); w.replicas > 0 && replicas != w.replicas {
		found = append(found, fmt.Sprintf("its replication factor is %d, not %d", replicas, w.replicas))
	}
	for _, name := range slices.Sorted(maps.Keys(w.configs)) {
		wanted := *w.configs[name]
		switch i := slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == name }); {
		case i < 0:
			found = append(found, "it has no configuration "+name)
		case !configs[i].Sensitive && canonicalValue(configs[i].MaybeValue()) != canonicalValue(wanted):
			found = append(found, fmt.Sprintf("%s is %q, not %q", name, configs[i].MaybeValue(), wanted))
		}
	}
	return found
}

// canonicalValue is the same for the spellings of one number, boolean or list.
func canonicalValue(value string) string {
	value = strings.TrimSpace(value)
	if whole, err := strconv.ParseInt(value, 10, 64); err == nil {
		return strconv.FormatInt(whole, 10)
	}
	if number, err := strconv.ParseFloat(value, 64); err == nil {
		return strconv.FormatFloat(number, 'f', -1, 64)
	}
	items := meta.ParseConfigList(strings.ToLower(value))
	slices.Sort(items)
	return strings.Join(items, ",")
}
