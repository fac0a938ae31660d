package blackbox

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// To record these scripts, start Kafka with testdata/kafka/DiscardTelemetry.java in metric.reporters.
func init() {
	refereeScripts["subscriptions"], refereeScripts["telemetry"] = subscriptionSettings, telemetryRequests
}

func alterSubscription(name string, op kmsg.IncrementalAlterConfigOp, settings ...string) *kmsg.IncrementalAlterConfigsRequest {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: name}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: op, Value: &value})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}

func (r *referee) awaitSubscription(name string, listed bool) {
	r.await("the subscription is applied", func() bool {
		resources := ask[*kmsg.ListConfigResourcesResponse](r.connection, 0, &kmsg.ListConfigResourcesRequest{}).ConfigResources
		return listed == slices.ContainsFunc(resources, func(c kmsg.ListConfigResourcesResponseConfigResource) bool { return c.Name == name })
	})
}

// addSubscription returns the function that deletes it.
func (r *referee) addSubscription(name string, settings ...string) func() {
	r.call(1, alterSubscription(name, kmsg.IncrementalAlterConfigOpSet, settings...))
	r.awaitSubscription(name, true)
	return func() {
		r.call(1, alterSubscription(name, kmsg.IncrementalAlterConfigOpDelete, settings...))
		r.awaitSubscription(name, false)
	}
}

func subscriptionSettings(r *referee) {
	r.differences["SET match=client_id=a=b"] = "[NONE]"
	r.differences["APPEND metrics=a"], r.differences["APPEND other=1"] = "[NONE]", "[INVALID_REQUEST]"
	validate := func(op kmsg.IncrementalAlterConfigOp, settings string) {
		for setting := range strings.FieldsSeq(settings) {
			request := alterSubscription(r.topic, op, setting)
			request.ValidateOnly = true
			r.try(fmt.Sprint(op, " ", setting), 1, request)
		}
	}
	validate(kmsg.IncrementalAlterConfigOpSet, `other=1 interval.ms=99 interval.ms=100 interval.ms=3600000 interval.ms=3600001 interval.ms=x
		metrics= metrics=* metrics=a,a metrics=a,,b match= match=client_id match=client_id= match=other=a match=client_id=( match=client_id=a)(b
		match=client_id=a=b match=client_id=a.*,client_source_port=1`)
	validate(kmsg.IncrementalAlterConfigOpAppend, "metrics=a interval.ms=100 other=1")
	validate(kmsg.IncrementalAlterConfigOpDelete, "metrics other")
	r.try("alter without a name", 1, alterSubscription("", kmsg.IncrementalAlterConfigOpSet, "metrics=a"))
	describe := func(what, name string) {
		r.try(what, 4, &kmsg.DescribeConfigsRequest{IncludeSynonyms: true,
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: name}},
		}, "Name", "Value", "Source", "ReadOnly", "ConfigType")
	}
	describe("describe without a name", "")
	describe("describe an absent one", r.topic)
	defer r.addSubscription(r.topic, "metrics=a,b", "match=client_id=nobody")()
	describe("describe", r.topic)
}

func telemetryRequests(r *referee) {
	for _, name := range []string{"wrong subscription", "unknown codec", "negative codec"} {
		r.differences[name+", then push"] = "NONE"
	}
	get := func(name string, instance [16]byte) kmsg.PushTelemetryRequest {
		response := r.try(name, 0, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: instance}, "ClientInstanceID", "AcceptedCompressionTypes",
			"PushIntervalMillis", "TelemetryMaxBytes", "DeltaTemporality", "RequestedMetrics").(*kmsg.GetTelemetrySubscriptionsResponse)
		return kmsg.PushTelemetryRequest{ClientInstanceID: response.ClientInstanceID, SubscriptionID: response.SubscriptionID}
	}
	first := get("no subscription", [16]byte{})
	get("asked again", first.ClientInstanceID)
	r.try("push without a subscription", 0, &first)
	defer r.addSubscription(r.topic+"a", "metrics=a", "interval.ms=3600000")()
	r.try("push after a change", 0, &first)
	get("long interval", first.ClientInstanceID)
	defer r.addSubscription(r.topic+"b", "metrics=a,b", "interval.ms=200000", "match=client_source_address=127.*")()
	defer r.addSubscription(r.topic+"c", "metrics=c", "match=client_source_address=127")()
	get("union", first.ClientInstanceID)
	defer r.addSubscription(r.topic+"d", "metrics=*", "match=client_instance_id="+base64.RawURLEncoding.EncodeToString(first.ClientInstanceID[:]))()
	get("all metrics", first.ClientInstanceID)

	type push = kmsg.PushTelemetryRequest
	for _, c := range []struct {
		name   string
		change func(*push)
	}{
		{"valid", func(p *push) { p.Metrics = []byte{0x0a, 0} }},
		{"zero instance", func(p *push) { p.ClientInstanceID = [16]byte{} }},
		{"reserved instance", func(p *push) { p.ClientInstanceID = [16]byte{15: 1} }},
		{"wrong subscription", func(p *push) { p.SubscriptionID++ }},
		{"unknown codec", func(p *push) { p.CompressionType = 9 }},
		{"negative codec", func(p *push) { p.CompressionType = -1 }},
		{"corrupt gzip", func(p *push) { p.CompressionType, p.Metrics = 1, []byte("not gzip") }},
		{"too large", func(p *push) { p.Metrics = make([]byte, 1<<20+1) }},
		{"terminating", func(p *push) { p.Terminating = true }},
		{"terminating and wrong", func(p *push) { p.Terminating, p.CompressionType = true, 9 }},
	} {
		valid := get(c.name+", subscribe", [16]byte{})
		changed := valid
		c.change(&changed)
		r.try(c.name, 0, &changed)
		get(c.name+", then subscribe", valid.ClientInstanceID)
		r.try(c.name+", then push", 0, &valid)
	}
	last := get("before closing", [16]byte{})
	r.call(0, &last)
	last.Terminating = true
	r.try("early terminating push", 0, &last)
}
