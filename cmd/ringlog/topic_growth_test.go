package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Somebody who is asked whether to delete a topic presses Ctrl-C, and has no need to press anything else.
func TestAQuestionEndsWithAnInterrupt(t *testing.T) {
	keyboard, _ := io.Pipe() // on which nobody types
	defer keyboard.Close()
	app := &application{environment: environment{input: keyboard, errorOutput: io.Discard, interactive: true}}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	f, is := errors.AsType[*failure](app.goOn(ctx, "nothing was deleted"))
	if !is || f.code != exitInterrupted || !strings.Contains(f.Error(), "nothing was deleted") {
		t.Errorf("got %v, want exit code %d and what was left undone", f, exitInterrupted)
	}
}

// Whoever adds partitions is told whom it concerns: groups that have committed, and groups with members, of either
// protocol. None of them is left without an offset in the new partitions.
func TestTheGroupsOfATopicAreNamedBeforeItGrows(t *testing.T) {
	t.Parallel()
	broker := startGroupBroker(t)
	client := func(options ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.Address))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	admin := kadm.NewClient(client())
	if _, err := admin.CreateTopics(t.Context(), 6, 1, nil, "orders", "returns"); err != nil {
		t.Fatal(err)
	}
	for group, topic := range map[string]string{"went-home": "orders", "elsewhere": "returns"} {
		if err := admin.CommitAllOffsets(t.Context(), group, kadm.OffsetsFromFetches(kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: topic,
			Partitions: []kgo.FetchPartition{{Records: []*kgo.Record{{Topic: topic, Offset: 4}}}}}}}})); err != nil {
			t.Fatal(err)
		}
	}
	for group, more := range map[string][]kgo.Opt{"classic-members": {kgo.ConsumeTopics("orders")}, "consumer-members": {kgo.ConsumeRegex(), kgo.ConsumeTopics("^ord.*"), kgo.ServerSideBalancer()}} {
		joined, join := context.WithCancel(t.Context())
		client(append(more, kgo.ConsumerGroup(group), kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { join() }))...)
		<-joined.Done()
	}
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	alter := func(want exitCode, flags ...string) (output, complaint string) {
		t.Helper()
		output, complaint, code := s.execute(t, strings.NewReader("y\n"), append([]string{"topic", "alter", "orders", "--partitions", "12"}, flags...)...)
		if code != want {
			t.Fatalf("%v ends with %d:\n%s", flags, code, complaint)
		}
		return output, complaint
	}
	readers := []string{"classic-members", "consumer-members", "went-home"}

	_, complaint := alter(exitUsage)
	requireAll(t, complaint, "50% of its keys", "Read by 3 groups: "+strings.Join(readers, ", "), "confirmation requires a terminal", "--yes")

	for _, flag := range []string{"--dry-run", "--yes"} {
		output, _ := alter(exitOK, flag, "--json")
		var outcomes []alterationOutcome
		if err := json.Unmarshal([]byte(output), &outcomes); err != nil || len(outcomes) != 1 {
			t.Fatalf("%s: %v in %s", flag, err, output)
		}
		if g := outcomes[0].Partitions; !slices.Equal(g.Groups, readers) || g.KeysMoved != 0.5 || g.From != 6 || len(g.WithoutOffset) > 0 {
			t.Errorf("%s: %+v", flag, g)
		}
	}
}
