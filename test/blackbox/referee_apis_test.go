package blackbox

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// offeredAPIs notes the version range of every key, so that a missing key and an extra one both fail.
func offeredAPIs(r *referee) {
	response := r.call(3, &kmsg.ApiVersionsRequest{ClientSoftwareName: "referee", ClientSoftwareVersion: "1"}).(*kmsg.ApiVersionsResponse)
	ranges := map[int16]string{}
	last := int16(kmsg.UnregisterController)
	for _, api := range response.ApiKeys {
		ranges[api.ApiKey], last = fmt.Sprintf("%d-%d", api.MinVersion, api.MaxVersion), max(last, api.ApiKey)
	}
	for key := range last + 1 {
		versions, offered := ranges[key]
		if !offered {
			versions = "absent"
		}
		r.note(kmsg.NameForKey(key), versions)
	}
	r.differences["OffsetCommit"] = "1-10" // for old clients
	// Kafka lists these, with the same versions, only if it has a metrics plugin.
	r.differences["GetTelemetrySubscriptions"], r.differences["PushTelemetry"] = "0-0", "0-0"
	// Kafka's brokers send these to their share coordinator.
	for key := kmsg.InitializeShareGroupState; key <= kmsg.ReadShareGroupStateSummary; key++ {
		r.differences[key.Name()] = "absent"
	}
}

func unregisteredControllers(r *referee) {
	self := r.call(12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).(*kmsg.MetadataResponse).Brokers[0].NodeID
	r.try("unknown id", 0, &kmsg.UnregisterControllerRequest{ControllerID: 99})
	r.try("negative id", 0, &kmsg.UnregisterControllerRequest{ControllerID: -1})
	r.try("active controller", 0, &kmsg.UnregisterControllerRequest{ControllerID: self})
}
