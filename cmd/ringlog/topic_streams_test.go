package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

func TestCommandsNameStreamsGroupsWithoutOffsets(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "group.streams.initial.rebalance.delay.ms=0"}})
	expect := func(line, want string) {
		t.Helper()
		output, errorOutput, _ := script{interactive: true}.execute(t, strings.NewReader("n\n"), append(splitArguments(line), "-b", broker.Address)...)
		if output += errorOutput; !strings.Contains(output, want) {
			t.Errorf("%s: got %q, want %q", line, output, want)
		}
	}
	expect("topic create orders app-store-changelog", "created")
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.TransactionalID("writer"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "app-store-changelog"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	member := ringlogtest.JoinStreams(t, client.Broker(1), "app", "thread", "orders")
	expect("txn describe writer --json", `"app"`)
	expect("topic delete orders", "read by 1 group: app")
	expect("group reset app --topic orders --to end --execute", "stop the members first")
	expectWarnings := func() {
		t.Helper()
		expect("topic alter orders --partitions 2", "may stop until they are reset: app")
		expect("topic delete app-store-changelog", "needed by 1 stateful streams group: app")
	}
	expectWarnings()
	member.Leave()
	expectWarnings()
}
