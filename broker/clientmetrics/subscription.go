package clientmetrics

import (
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"

	"ringlog/meta"
)

// subscriptions are those of the metadata, parsed. Immutable.
type subscriptions struct {
	stored []*meta.MetricsSubscription
	parsed []subscription
}

type subscription struct {
	metrics        []string
	intervalMillis int32
	match          map[string]*regexp.Regexp
}

// Assignment is the union of the subscriptions that match a client.
type Assignment struct {
	Instance [16]byte
	// ID is the same on every broker, since a client may push to another one than it has asked.
	ID             int32
	Metrics        []string
	IntervalMillis int32
}

func (r *Registry) parse(stored []*meta.MetricsSubscription) *subscriptions {
	if cached := r.subscriptions.Load(); cached != nil && slices.Equal(cached.stored, stored) {
		return cached
	}
	all := &subscriptions{stored: stored}
	for _, s := range stored {
		if match, err := s.Match(); err == nil { // a selector of a newer release matches no client
			all.parsed = append(all.parsed, subscription{s.Metrics(), s.IntervalMillis(), match})
		}
	}
	r.subscriptions.Store(all)
	return all
}

func (all *subscriptions) assign(instance [16]byte, id Identity, port string) Assignment {
	values := map[string]string{
		"client_instance_id": formatInstance(instance), "client_id": id.ClientID, "client_software_name": id.Software,
		"client_software_version": id.Version, "client_source_address": id.Host, "client_source_port": port,
	}
	a := Assignment{Instance: instance, IntervalMillis: meta.MetricsSubscription{}.IntervalMillis()}
	for _, s := range all.parsed {
		if s.matches(values) {
			a.Metrics, a.IntervalMillis = append(a.Metrics, s.metrics...), min(a.IntervalMillis, s.intervalMillis)
		}
	}
	slices.Sort(a.Metrics)
	if a.Metrics = slices.Compact(a.Metrics); slices.Contains(a.Metrics, "*") {
		a.Metrics = []string{"*"}
	} else if len(a.Metrics) > 0 && mayBeLibrdkafka(id.Software) {
		a.Metrics = []string{standardPrefix}
	}
	sum := crc32.NewIEEE()
	fmt.Fprint(sum, values["client_instance_id"], a.Metrics, a.IntervalMillis)
	a.ID = int32(sum.Sum32())
	return a
}

// standardPrefix replaces the list of prefixes for librdkafka. Version 2.5.0 aborts its process if no metric matches,
// and versions up to 2.10 can misread all prefixes but the last.
const standardPrefix = "org.apache.kafka."

// mayBeLibrdkafka excludes what is known not to be, because bindings and applications choose their own software names.
func mayBeLibrdkafka(software string) bool {
	return software != "" && software != "apache-kafka-java" && software != "kgo"
}

func (s subscription) matches(values map[string]string) bool {
	for selector, pattern := range s.match {
		if !pattern.MatchString(values[selector]) {
			return false
		}
	}
	return true
}

func formatInstance(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }
