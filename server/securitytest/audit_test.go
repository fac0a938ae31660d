package securitytest

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/unlisted"
	"ringlog/broker/mirror"
	"ringlog/internal/adminwire"
	"ringlog/replication/lostlogs"
	"ringlog/test/kit/ringlogtest"
)

func tagged[T unlisted.Request | mirror.Request | adminwire.GapRequest | adminwire.ResumeExpiry](tag uint32, command T) (tags kmsg.Tags) {
	tags.Set(tag, must(json.Marshal(command)))
	return tags
}

func TestAuditEntriesNameTheOperationAndItsTargets(t *testing.T) {
	t.Parallel()
	f := start(t)
	command := func(tags kmsg.Tags) kmsg.Request { return &kmsg.UpdateFeaturesRequest{UnknownTags: tags} }
	logs := func(r unlisted.Request) kmsg.Request { return command(tagged(adminwire.UnlistedLogsTag, r)) }
	set := func(kind kmsg.ConfigResourceType, resource, setting, value string) kmsg.Request {
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: resource,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: setting, Value: &value}}}}}
	}
	elect := func(partitions ...int32) kmsg.Request {
		return &kmsg.ElectLeadersRequest{Version: 1, ElectionType: 1, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: name, Partitions: partitions}}}
	}
	cases := []struct {
		request kmsg.Request
		want    string
	}{
		{logs(unlisted.Request{Op: unlisted.OpList}), "cluster logs list: "},
		{logs(unlisted.Request{Op: unlisted.OpDrop, IDs: []string{"a", "b"}, DryRun: true}), "cluster logs drop: log a; log b"},
		{logs(unlisted.Request{Op: unlisted.OpAdopt, Topic: "a", As: "b", DryRun: true}), "cluster logs adopt (dry run): topic a; to topic b"},
		{logs(unlisted.Request{Op: unlisted.OpAcceptLoss, Loss: &lostlogs.Request{}}), "cluster accept-loss (dry run): "},
		{logs(unlisted.Request{Op: unlisted.OpAcceptLoss, Loss: &lostlogs.Request{Topics: []string{name}, Accept: []string{"a"}}}), "cluster accept-loss: topic payroll; log a"},
		{command(tagged(adminwire.MirrorTag, mirror.Request{Op: mirror.OpPromote, Name: "east", Select: "a.*"})), "mirror promote: mirror east; topics matching a.*"},
		{command(tagged(adminwire.ResumeExpiryTag, adminwire.ResumeExpiry{})), "cluster expiry resume: "},
		{&kmsg.DeleteRecordsRequest{Version: 2, UnknownTags: tagged(adminwire.GapTag, adminwire.GapRequest{Topic: name})}, "topic accept-gap: payroll-0"},
		{&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 7}}}}},
			"DeleteRecords: payroll-0 before offset 7"},
		{&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"other"}}, "DeleteTopics: "},
		{&kmsg.UnregisterBrokerRequest{BrokerID: 9}, "UnregisterBroker: node 9"},
		{elect(0), "ElectLeaders (unclean): payroll-0"},
		{elect(make([]int32, 2000)...), "ElectLeaders (unclean): " + strings.Repeat("payroll-0; ", 1638) + "and 362 more"},
		{set(kmsg.ConfigResourceTypeTopic, name, "retention.ms", "5000"), "IncrementalAlterConfigs: set retention.ms=5000"},
		{set(kmsg.ConfigResourceTypeBroker, "", "ssl.key.password", password), "IncrementalAlterConfigs: set ssl.key.password of broker defaults"},
	}
	alice, admin := must(f.dial(f.sasl, f.as("alice"))), must(f.dial(f.sasl, f.as("admin")))
	for _, c := range cases { // the second request waits until both entries are written
		must(ringlogtest.Exchange[kmsg.Response](alice, c.request))
		must(ringlogtest.Exchange[kmsg.Response](admin, c.request))
	}
	audit, logged := string(must(os.ReadFile(f.path("audit")))), map[string]bool{}
	for line := range strings.Lines(audit) {
		var entry struct {
			Event, Operation string
			Targets          []string
		}
		check(json.Unmarshal([]byte(line), &entry))
		logged[fmt.Sprintf("%s %s: %s", entry.Event, entry.Operation, strings.Join(entry.Targets, "; "))] = true
	}
	for _, c := range cases {
		if !logged["denied "+c.want] || !logged["authorized "+c.want] {
			t.Errorf("the audit log lacks a denial or a permission of %.200q", c.want)
		}
	}
	if strings.Contains(audit, password) {
		t.Error("the audit log has a password")
	}
}
