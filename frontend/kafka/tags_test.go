package kafka

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

type releasedTag struct {
	tag, number       uint32
	key               kmsg.Key
	permission, audit string
}

// releasedTags is what admin tools, ACLs and audit filters rely on.
var releasedTags = []releasedTag{
	{adminwire.VersionTag, 0x524c, kmsg.DescribeCluster, "none", ""},
	{adminwire.StandaloneTag, 0x524d, kmsg.DescribeCluster, "none", ""},
	{adminwire.BacklogTag, 0x5270, kmsg.DescribeCluster, "none", ""},
	{adminwire.DisputeTag, 0x524d, kmsg.Metadata, "Describe on Topic", ""},
	{adminwire.ReplicationTag, 0x5281, kmsg.Metadata, "Describe on Topic", ""},
	{adminwire.DiskTag, 0x5264, kmsg.DescribeLogDirs, "Describe on Cluster", ""},
	{adminwire.RolesTag, 0x5270, kmsg.DescribeQuorum, "Describe on Cluster", ""},
	{adminwire.HealthTag, 0x5280, kmsg.ListPartitionReassignments, "Describe on Cluster", ""},
	{adminwire.StallsTag, 0x5390, kmsg.ListPartitionReassignments, "Describe on Cluster", ""},
	{adminwire.ResourcesTag, 0x5391, kmsg.ListPartitionReassignments, "Describe on Cluster", ""},
	{adminwire.MirrorTag, 0x5260, kmsg.ListPartitionReassignments, "Describe on Cluster", ""},
	{adminwire.ClientsTag, 0x53c0, kmsg.ListConfigResources, "DescribeConfigs on Cluster", ""},
	{adminwire.MirrorTag, 0x5260, kmsg.UpdateFeatures, "Alter on Cluster", "mirror"},
	{adminwire.UnlistedLogsTag, 0x52a0, kmsg.UpdateFeatures, "Alter on Cluster", "cluster logs"},
	{adminwire.ResumeExpiryTag, 0x52c0, kmsg.UpdateFeatures, "Alter on Cluster", "cluster expiry resume"},
	{adminwire.OnlyHangingTag, 0x5380, kmsg.WriteTxnMarkers, "Alter on Cluster", ""},
	{adminwire.GapTag, 0x5370, kmsg.DeleteRecords, "Delete on Topic", "topic accept-gap"},
	{adminwire.PasswordTag, 0x53e0, kmsg.DescribeUserSCRAMCredentials, "Describe on Cluster", ""},
	{adminwire.PasswordTag, 0x53e0, kmsg.AlterUserSCRAMCredentials, "Alter on Cluster", ""},
	{adminwire.SalvageTag, 0x5360, kmsg.DeleteRecords, "by operation", "salvage"},
	{adminwire.SalvageTag, 0x5360, kmsg.DescribeProducers, "by operation", "salvage"},
	{adminwire.SalvageBatchesTag, 0x5361, kmsg.DescribeProducers, "by operation", ""},
}

func requestWithTag(key kmsg.Key, tag uint32) kmsg.Request {
	request := key.Request()
	reflect.ValueOf(request).Elem().FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags).Set(tag, []byte(`{"op":"op"}`))
	return request
}

func TestPrivateTagNumbersAndAuditNames(t *testing.T) {
	for _, row := range releasedTags {
		if row.tag != row.number {
			t.Errorf("%s: tag %#x was released as %#x", row.key.Name(), row.tag, row.number)
		}
		for _, other := range releasedTags { // in a request that does not carry it, a tag names nothing
			want := other.key.Name()
			if at := slices.IndexFunc(releasedTags, func(r releasedTag) bool { return r.key == other.key && r.tag == row.tag && r.audit != "" }); at >= 0 {
				if want = releasedTags[at].audit; row.tag != adminwire.GapTag && row.tag != adminwire.ResumeExpiryTag {
					want += " op"
				}
			}
			if got := describeRequest(requestWithTag(other.key, row.tag)).Operation; got != want {
				t.Errorf("tag %#x in %s is audited as %q, want %q", row.tag, other.key.Name(), got, want)
			}
		}
	}
}

// sessionWithACLs returns an anonymous session under ACLs.
func sessionWithACLs(t *testing.T, acls ...meta.ACL) *security.Session {
	image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	image, _, _, applyErr := meta.Apply(image, 2, meta.AlterAccess{AddACLs: acls})
	settings := security.Settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	authority, err := settings.NewAuthority()
	if err = errors.Join(applyErr, err); err != nil {
		t.Fatal(err)
	}
	authority.Image = func() *meta.Image { return image }
	listener, err := settings.NewListener(authority, slog.New(slog.DiscardHandler), "PLAINTEXT", "TEST")
	if err != nil {
		t.Fatal(err)
	}
	return listener.NewHTTPSession("127.0.0.1:1", nil)
}

// A tag needs exactly one permission if denying that one, and no other, keeps it from being served.
func TestPrivateTagPermissions(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	protocol := &Protocol{broker: b}
	served := func(row releasedTag, s *security.Session) (reached bool) {
		request := requestWithTag(row.key, row.tag)
		metadata, namesTopic := request.(*kmsg.MetadataRequest)
		if namesTopic {
			metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: new("orders")}}
		}
		c := &call{session: &session{protocol: protocol, security: s}, api: &api{key: row.key}, body: request}
		rules[row.key](guard{c, s, func() { reached = !namesTopic || len(metadata.Topics) > 0 }}, request.ResponseKind())
		if reached && row.tag == adminwire.GapTag {
			_, err := c.acceptGap(t.Context(), []byte(`{"topic":"orders"}`))
			return !errors.Is(err, security.ErrTopicDenied)
		}
		return reached
	}
	patterns := []meta.ACLPattern{{Resource: meta.ACLCluster, Name: meta.ClusterResourceName}, {Resource: meta.ACLTopic, Name: "orders"}}
	acl := func(pattern meta.ACLPattern, op meta.Operation, deny bool) meta.ACL {
		return meta.ACL{ACLPattern: pattern, Principal: "User:*", Host: "*", Operation: op, Deny: deny}
	}
	for _, pattern := range patterns {
		for op := meta.OpRead; op <= meta.OpAlterConfigs; op++ {
			denied := fmt.Sprintf("%s on %s", op, pattern.Resource)
			s := sessionWithACLs(t, acl(patterns[0], meta.OpAll, false), acl(patterns[1], meta.OpAll, false), acl(pattern, op, true))
			for _, row := range releasedTags { // for "by operation", the rule must leave the decision to the handler
				if got, want := served(row, s), row.permission != denied; got != want {
					t.Errorf("tag %#x in %s without %s: served %t, want %t", row.tag, row.key.Name(), denied, got, want)
				}
			}
		}
	}
}

// The tests above check the code against releasedTags, and so against adminwire.Tags.
func TestPrivateTagTableIsAsReleased(t *testing.T) {
	var want []adminwire.TagUse
	for _, row := range releasedTags {
		want = append(want, adminwire.TagUse{Tag: row.number, Request: row.key.Name(), Permission: row.permission, Audit: row.audit})
	}
	if !slices.Equal(adminwire.Tags, want) {
		t.Errorf("features.Tags is\n%v, want\n%v", adminwire.Tags, want)
	}
}
