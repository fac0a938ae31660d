package main

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/admin/rebalance"
	"ringlog/internal/testkit/ringlogtest"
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

	err = errors.Join(setPassword(ctx, admin, "alice", "old", kadm.ScramSha256), setPassword(ctx, admin, "alice", "old", kadm.ScramSha512),
		deleteOtherCredentials(ctx, admin, "alice", map[kadm.ScramMechanism]int32{kadm.ScramSha256: scramIterations}))
	users, _ := admin.DescribeUserSCRAMs(ctx, "alice")
	if left := users["alice"].CredInfos; err != nil || len(left) != 1 || left[0].Mechanism != kadm.ScramSha256 {
		t.Errorf("credentials %v, error %v", left, err)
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
