package killtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// readersCount are the groups of the topic that grows.
const readersCount = 30

// TestKillKeepsFirstOffsets kills the broker while partitions are added to a topic that groups read. Partitions that are there
// afterwards, whether anybody was told or not, have offset 0 for every one of these groups by the time that one can be
// asked for: else consumers with auto.offset.reset=latest pass over what is written there.
func TestKillKeepsFirstOffsets(t *testing.T) {
	t.Parallel()
	seed := *seedFlag
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("again: go test ./test/killtest -v -run '%s' -args -kills=%d -seed=%d", t.Name(), *killsFlag, seed)
	random := rand.New(rand.NewPCG(seed, 4))
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: fewCoordinators})
	const topic = "growing"
	client := commitClient(t, broker.Address)
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	groups := make([]string, readersCount)
	for i := range groups {
		groups[i] = fmt.Sprint("reader-", i)
		var first kadm.Offsets
		first.Add(kadm.Offset{Topic: topic, At: 7, LeaderEpoch: -1})
		if err := admin.CommitAllOffsets(t.Context(), groups[i], first); err != nil {
			t.Fatal(err)
		}
	}
	partitions, grown := 1, 0
	for kills := 0; kills < *killsFlag && !t.Failed(); kills++ {
		ctx, cancel := context.WithCancel(t.Context())
		asked, more := make(chan struct{}), 1+random.IntN(testenv.Volume(20, 100))
		go func() {
			defer close(asked)
			_, _ = admin.CreatePartitions(ctx, more, topic) // the kill may come first, or its answer be lost
		}()
		pause(t, 0, 50*time.Millisecond, random)
		broker.Kill()
		cancel()
		<-asked
		client.Close()
		broker.Restart()
		client = commitClient(t, broker.Address)
		admin = kadm.NewClient(client)
		details, err := admin.ListTopics(t.Context(), topic)
		if err != nil {
			t.Fatal(err)
		}
		if present := len(details[topic].Partitions); present > partitions {
			partitions, grown = present, grown+1
		}
		for _, group := range groups {
			checkFirstOffsets(t, admin, group, topic, partitions)
		}
	}
	client.Close()
	if grown == 0 && *killsFlag > 10 {
		t.Error("the topic never grew: this has shown nothing")
	}
	t.Logf("%d kills, the topic grew %d times to %d partitions", *killsFlag, grown, partitions)
}

// checkFirstOffsets asks for a group's offsets until its coordinator has loaded. The first answer has to be whole.
func checkFirstOffsets(t *testing.T, admin *kadm.Client, group, topic string, partitions int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		fetched, err := admin.FetchOffsets(ctx, group)
		if ctx.Err() != nil {
			t.Fatalf("%s: %v", group, err)
		}
		if err != nil {
			continue
		}
		for partition := range int32(partitions) {
			want := int64(0)
			if partition == 0 {
				want = 7
			}
			if got, ok := fetched.Lookup(topic, partition); !ok || got.At != want {
				t.Fatalf("%s has committed %+v for partition %d of %d, want %d", group, got, partition, partitions, want)
			}
		}
		return
	}
}
