package kafka

import (
	"fmt"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
)

// Connections share pooled requests, and workers share images and notices. The race detector sees the most here.
func TestConcurrentCommitsKeepTheirOwnOffsets(t *testing.T) {
	const groups, rounds = 8, 30
	s := newGroupScene(t)
	if _, err := s.broker.FindTransactionCoordinator(t.Context(), "writer"); err != nil { // its machines load concurrently too
		t.Fatal(err)
	}
	var running, warm sync.WaitGroup
	defer running.Wait()
	defer s.broker.StopGroups() // while commits are in flight
	for n := range groups {
		c, name := s.connect(), fmt.Sprint("orders-", n)
		brokertest.CreateTopic(t, s.broker, name, 3, nil)
		if code := s.commitOffset(name, name, 0); code != 0 { // waits until the coordinator is loaded
			t.Fatalf("code %d", code)
		}
		warm.Add(1)
		running.Go(func() {
			ready := sync.OnceFunc(warm.Done)
			defer ready()
			round := 0
			for ; commitAndVerify(c, name, round); round++ {
				if round == rounds {
					ready()
				}
			}
			if round <= rounds {
				t.Errorf("%s stopped in round %d", name, round)
			}
		})
	}
	warm.Wait()
}

// commitAndVerify commits for the group and topic called name, and reads the offsets back. It returns false after shutdown or a failure.
func commitAndVerify(c *client, name string, round int) bool {
	topic, metadata := kmsg.OffsetCommitRequestTopic{Topic: name}, fmt.Sprint(name, "/", round)
	for p := range int32(1 + round%3) {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: int64(round), Metadata: &metadata})
	}
	commit := &kmsg.OffsetCommitRequest{Version: int16(1 + round%9), Group: name, Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}
	got := ask[*kmsg.OffsetCommitResponse](c, commit).Topics
	if len(got) != 1 || got[0].Topic != name || len(got[0].Partitions) != len(topic.Partitions) {
		c.t.Errorf("%s: response %+v", metadata, got)
		return false
	}
	fetched := ask[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 7, Group: name})
	if fetched.ErrorCode == kerr.NotCoordinator.Code {
		return false
	}
	for i, result := range got[0].Partitions {
		if p := fetched.Topics[0].Partitions[i]; result.ErrorCode != 0 || p.Offset != int64(round) || *p.Metadata != metadata {
			c.t.Errorf("%s: code %d, offset %d, metadata %q", metadata, result.ErrorCode, p.Offset, *p.Metadata)
			return false
		}
	}
	return true
}
