package meta

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	subscriptionMetrics = &ConfigKey{Name: "metrics", Type: ConfigList,
		Documentation: "Prefixes of the metric names that clients push, or * for all."}
	subscriptionInterval = &ConfigKey{Name: "interval.ms", Type: ConfigInt, Default: "300000",
		Documentation: "Time between pushes, from 100 to 3600000 milliseconds."}
	subscriptionMatch = &ConfigKey{Name: "match", Type: ConfigList,
		Documentation: "Conditions that a client must all meet, each as selector=regular expression. Empty matches every client."}

	subscriptionConfigs = newConfigTable(dynamic([]*ConfigKey{subscriptionMetrics, subscriptionInterval, subscriptionMatch}))

	clientSelectors = []string{"client_instance_id", "client_id", "client_software_name", "client_software_version", "client_source_address", "client_source_port"}
)

// Describe returns all settings of the subscription.
func (s MetricsSubscription) Describe() (values []ConfigValue) {
	for _, key := range subscriptionConfigs {
		value := ConfigValue{Key: key, Value: key.Default, Source: ConfigSourceDefault}
		if text, set := s.Configs[key.Name]; set {
			value.Value, value.Source = text, ConfigSourceSubscription
			value.Synonyms = []ConfigSynonymValue{{key.Name, text, value.Source}}
		}
		values = append(values, value)
	}
	return values
}

// Metrics returns the prefixes of the requested metrics.
func (s MetricsSubscription) Metrics() []string {
	return ParseConfigList(s.Configs[subscriptionMetrics.Name])
}

// IntervalMillis returns the time between pushes.
func (s MetricsSubscription) IntervalMillis() int32 {
	millis, err := strconv.ParseInt(strings.TrimSpace(s.Configs[subscriptionInterval.Name]), 10, 32)
	if err != nil {
		millis, _ = strconv.ParseInt(subscriptionInterval.Default, 10, 32)
	}
	return int32(millis)
}

// Match returns the patterns by selector. They match whole values.
func (s MetricsSubscription) Match() (map[string]*regexp.Regexp, error) {
	patterns := map[string]*regexp.Regexp{}
	for _, condition := range ParseConfigList(s.Configs[subscriptionMatch.Name]) {
		selector, pattern, _ := strings.Cut(condition, "=")
		selector, pattern = strings.TrimSpace(selector), strings.TrimSpace(pattern)
		if pattern == "" || !slices.Contains(clientSelectors, selector) {
			return nil, &ConfigError{subscriptionMatch.Name, condition, "expected selector=pattern, with one of " + strings.Join(clientSelectors, ", ")}
		}
		_, err := regexp.Compile(pattern) // the group below could balance stray parentheses
		if err == nil {
			patterns[selector], err = regexp.Compile("^(?:" + pattern + ")$")
		}
		if err != nil {
			return nil, &ConfigError{subscriptionMatch.Name, condition, err.Error()}
		}
	}
	return patterns, nil
}

// Check validates the command before it is proposed. The choice between ErrInvalidRequest and ErrInvalidConfig is
// Kafka's. needed is false if the command need not be stored, because it would only raise the feature level.
func (command AlterMetricsSubscription) Check(image *Image) (needed bool, err error) {
	configs, err := command.outcome(image)
	if err != nil {
		return false, err
	}
	for _, change := range command.Changes {
		if change.Op == ConfigDelete {
			continue
		}
		if _, known := subscriptionConfigs.lookup(change.Name); !known {
			return false, fmt.Errorf("%w: %.64q: %s", ErrInvalidRequest, change.Name, unknownConfig("client metrics", change.Name, subscriptionConfigs))
		}
		if err := image.checkChange(subscriptionConfigs, "client metrics", &change, configs[change.Name]); err != nil {
			return false, err
		}
	}
	after := MetricsSubscription{command.Name, configs}
	if millis := after.IntervalMillis(); millis < 100 || millis > 3_600_000 {
		return false, fmt.Errorf("%w: interval.ms is %d, but must be from 100 to 3600000", ErrInvalidRequest, millis)
	}
	if slices.Contains(after.Metrics(), "") {
		return false, &ConfigError{subscriptionMetrics.Name, configs[subscriptionMetrics.Name], "a prefix is empty; use * for all metrics"}
	}
	if _, err := after.Match(); err != nil {
		return false, err
	}
	return len(configs) > 0 || image.Finalized(FeatureClientMetrics), image.RequireFeature(FeatureClientMetrics)
}
