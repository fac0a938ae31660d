package releasetest

import (
	"errors"
	"testing"
	"time"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

func TestOlderBrokerRejectsAdministrationAndKeepsTheConnection(t *testing.T) {
	t.Parallel()
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{Binary: releasedBinary(t, firstAtLevel6), Flags: []string{"--set", "offsets.topic.num.partitions=1"}})
	ctx := t.Context()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{address}, RetryTimeout: 2 * time.Minute, BrokerTimeout: 2 * time.Minute})
	must(t, err)
	defer c.Close()
	must(t, c.CreateTopic(ctx, "t", client.TopicConfig{}))
	_, described := c.DescribeGroup(ctx, "g")
	_, reset := c.ResetOffsets(ctx, "g", client.ResetConfig{Topics: []string{"t"}, CreateGroup: true})
	for _, err := range []error{described, reset, c.DeleteTopic(ctx, "t")} {
		if !errors.Is(err, client.ErrUnsupported) {
			t.Errorf("got error %v", err)
		}
	}
	_, err = c.Offsets(ctx, "t", client.Latest())
	must(t, err)
	if failures := c.Stats().ConnectionFailures; failures != 0 {
		t.Errorf("%d connections failed", failures)
	}
}
