package server

import (
	"slices"
	"strings"
)

// assignorClasses gives the names of Kafka's built-in server-side assignors.
var assignorClasses = strings.NewReplacer(
	"org.apache.kafka.coordinator.group.assignor.UniformAssignor", "uniform",
	"org.apache.kafka.coordinator.group.assignor.RangeAssignor", "range",
)

// translateKafkaValue returns the equivalent of a value that Kafka accepts for a broker setting.
func translateKafkaValue(name, value string) string {
	switch {
	case name == "process.roles":
		return strings.Join(slices.Sorted(slices.Values(splitList(value))), ",")
	case name == "group.consumer.assignors":
		return assignorClasses.Replace(value)
	case name == "connections.max.idle.ms" && value == "-1": // never
		return "3153600000000" // 100 years
	case name == "log.cleaner.backoff.ms" && value == "0": // the cleaner shares its thread, so it must not spin
		return "1"
	}
	return value
}
