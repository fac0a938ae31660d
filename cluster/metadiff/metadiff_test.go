package metadiff

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/meta"
)

func apply(t *testing.T, image *meta.Image, commands ...meta.Command) *meta.Image {
	for _, command := range commands {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatalf("%T: %v", command, err)
		}
	}
	return image
}

func TestEveryKindOfChangeIsListed(t *testing.T) {
	id := meta.TopicID{1}
	create := func(name string, id meta.TopicID) meta.Command {
		return meta.CreateTopics{Topics: []meta.NewTopic{{Name: name, ID: id, LogIDs: []meta.LogID{meta.LogID(id)}, Replicas: [][]int32{{1}}}}}
	}
	user := func(key meta.Secret, iterations int32) meta.Command {
		return meta.AlterAccess{Credentials: []meta.Credential{{User: "eve", Mechanism: 1, Iterations: iterations, StoredKey: key}}}
	}
	set := func(a meta.ConfigAlteration) meta.Command {
		a.Changes = []meta.ConfigChange{{Name: "retention.ms", Value: "-1"}}
		return meta.AlterConfigs{Resources: []meta.ConfigAlteration{a}}
	}
	deny := meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: "a"}, Principal: "User:eve", Host: "*", Operation: meta.OpRead, Deny: true}
	base := apply(t, meta.NewImage(), meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, PeerAddress: "a"}, meta.JoinCluster{ID: 2, PeerAddress: "b"},
		meta.RaiseLevel{Level: 2}, meta.StartBroker{ID: 1}, meta.StartBroker{ID: 2}, create("a", id), user("hunter2", 4096))
	leader, _ := base.Broker(1)
	for want, commands := range map[string][]meta.Command{
		"[]":                                     {meta.FenceBroker{ID: 1, Epoch: leader.Epoch}, meta.SkipProducerIDs{Count: 9}},
		"[{topic b 1 partition(s)":               {create("b", meta.TopicID{2})},
		"[{topic a  1 partition(s)":              {meta.DeleteTopics{IDs: []meta.TopicID{id}}},
		"[{topic a 1 partition(s), id AgAA":      {meta.DeleteTopics{IDs: []meta.TopicID{id}}, create("a", meta.TopicID{2})},
		"[{topic a 2 partition(s)":               {meta.CreatePartitions{Topics: []meta.MorePartitions{{Topic: id, Count: 2, LogIDs: []meta.LogID{{3}}}}}},
		"[{setting retention.ms of topic a -1 }": {set(meta.ConfigAlteration{Scope: meta.ConfigOfTopic, Topic: id})},
		"of all brokers -1 }":                    {set(meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: meta.EveryBroker})},
		"of group g -1 }":                        {set(meta.ConfigAlteration{Scope: meta.ConfigOfGroup, Group: "g"})},
		"has a password, but a different one}]":  {user("hunter3", 4096)},
		"[{user eve (SCRAM-SHA-256)  has a":      {user("", 0)},
		`[{deny-acl Read on Topic "a" for`:       {meta.AlterAccess{AddACLs: []meta.ACL{deny}}},
		"[{quota rate, default user 5 }]":        {meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: meta.QuotaEntity{User: meta.QuotaDefault}, Key: "rate", Value: 5}}}},
		"[{mirror east copies":                   {meta.PutMirror{Mirror: meta.Mirror{Name: "east", SourceClusterID: "s", Source: []string{"x"}}}},
		"[{remote-log a-0 version 1":             {meta.ChangeRemoteLog{Log: meta.RemoteLog{Topic: id, Version: 1, End: 9}}},
		"[{replicas a-0 broker":                  {meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: id, Replicas: []int32{2}}}}},
		"[{feature-level cluster 3 2}]":          {meta.RaiseLevel{Level: 3}},
	} {
		differences := Compare(apply(t, base, commands...), base)
		if got := fmt.Sprint(differences); !strings.Contains(got, want) || len(differences) > 1 || strings.Contains(got, "hunter") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	base = apply(t, base, meta.RaiseLevel{Level: 3})
	token := meta.Token{ID: strings.Repeat("t", meta.TokenIDBytes), Digest: "hunter"}
	issued := apply(t, base, meta.CreateToken{Token: token})
	revoked := apply(t, issued, meta.SetTokenExpiry{ID: token.ID, PeriodMillis: -1})
	if got := fmt.Sprint(Compare(revoked, issued)); !strings.Contains(got, "delegation-token "+token.ID) || strings.Contains(got, "hunter") || !issued.LacksChangesOf(revoked) {
		t.Errorf("a lost revocation is no revision, or is listed as %s", got)
	}
	subscribed := apply(t, base, meta.AlterMetricsSubscription{Name: "all", Changes: []meta.ConfigChange{{Name: "metrics", Value: "*"}}})
	if got := fmt.Sprint(Compare(subscribed, base)); !strings.Contains(got, "metrics of client-metrics all") || subscribed.Revision() == base.Revision() {
		t.Errorf("a lost subscription is no revision, or is listed as %s", got)
	}
	copied := apply(t, base, meta.RecordCopySources{Topic: id, Sources: []string{"jobs"}})
	if got := fmt.Sprint(Compare(copied, base)); !strings.Contains(got, `deny-acl Read on Topic "a", which has copies from "jobs"`) || copied.Revision() == base.Revision() {
		t.Errorf("a lost source of copies is no revision, or is listed as %s", got)
	}
}
