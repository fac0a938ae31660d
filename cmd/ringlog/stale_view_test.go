package main

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/rebalance"
	"ringlog/test/kit/ringlogtest"
)

func TestChecksAfterAnIncompleteView(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--set", "allow.everyone.if.no.acl.found=true"}})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.ClientID("ringlog-cli"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, admin := t.Context(), kadm.NewClient(client)

	for password, want := range map[string][]kadm.CredInfo{"new": {{Mechanism: kadm.ScramSha512, Iterations: scramIterations}}, "": nil} {
		_, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 5000, Password: "old"}})
		err = errors.Join(err, changeOtherCredentials(ctx, admin, "alice", password, nil))
		if users, _ := admin.DescribeUserSCRAMs(ctx, "alice"); err != nil || !slices.Equal(users["alice"].CredInfos, want) {
			t.Errorf("password %q: %v, error %v", password, users, err)
		}
	}

	if _, err := admin.CreateACLs(ctx, kadm.NewACLs().Deny("User:*").DenyHosts("*").Topics("hidden").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string]error{"hidden": kerr.TopicAuthorizationFailed, "deleted": nil} {
		if err := rebalance.New(client).CheckVisible(ctx, &rebalance.Plan{Moves: []*rebalance.Partition{{Topic: topic}}}); !errors.Is(err, want) {
			t.Errorf("the moves of a %s topic: %v", topic, err)
		}
	}
}
