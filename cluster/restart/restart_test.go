package restart

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"ringlog/meta"
)

type scene struct {
	*testing.T
	image *meta.Image
}

// newScene has nodes 1 to size. The first three are nominated, and only node 1 votes.
func newScene(t *testing.T, size int32) *scene {
	s := &scene{t, meta.NewImage()}
	s.apply(meta.FormatCluster{ClusterID: "c"})
	for id := int32(1); id <= size; id++ {
		s.apply(meta.JoinCluster{ID: id, PeerAddress: "a", Voters: 3})
		s.apply(meta.StartBroker{ID: id, MinISR: 2})
	}
	return s
}

func (s *scene) apply(command meta.Command) {
	var err error
	if s.image, _, _, err = meta.Apply(s.image, s.image.Index+1, command); err != nil {
		s.Fatal(err)
	}
}

func (s *scene) promote(ids ...int32) {
	for _, id := range ids {
		m, _ := s.image.Member(id)
		s.apply(meta.ChangeMember{ID: id, Incarnation: m.Incarnation, Op: meta.MemberPromote})
	}
}

func (s *scene) create(name string, replicas ...int32) meta.TopicID {
	topic := meta.NewTopic{Name: name, Replicas: [][]int32{replicas}}
	if err := topic.Draw(rand.Reader, 1); err != nil {
		s.Fatal(err)
	}
	s.apply(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	return topic.ID
}

func (s *scene) epoch(id int32) int64 {
	b, _ := s.image.Broker(id)
	return b.Epoch
}

func (s *scene) expect(got, want string) {
	s.Helper()
	if !strings.Contains(got, want) {
		s.Errorf("got %q, want %q", got, want)
	}
}

func (s *scene) lagging(node int32, want string) {
	s.Helper()
	s.expect(fmt.Sprint(Lagging(s.image, node, WithNames)), want)
	s.expectNoName(fmt.Sprint(Lagging(s.image, node, WithoutNames)))
}

func (s *scene) expectNoName(text string) {
	s.Helper()
	for topic := range s.image.Topics() {
		if strings.Contains(text, topic.Name+"-") {
			s.Errorf("%q names a topic", text)
		}
	}
}

func TestLagging(t *testing.T) {
	s := newScene(t, 4)
	s.lagging(2, "does not vote")
	s.lagging(4, "<nil>")
	s.promote(2, 3)
	s.lagging(2, "<nil>")
	orders := s.create("orders", 1, 2, 3)

	s.apply(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: orders, Replicas: []int32{1, 2, 4}}}})
	s.lagging(4, "<nil>")
	s.expect(fmt.Sprint(Needed(s.image)), "[1 2 3]")

	s.apply(meta.FenceBroker{ID: 3, Epoch: s.epoch(3)})
	s.lagging(3, "down or fenced")
	s.lagging(1, "<nil>")
	s.apply(meta.UnfenceBroker{ID: 3, Epoch: s.epoch(3)})
	s.lagging(3, "1 of 1 replicas out of sync, including orders-0")

	s.create("single", 4)
	s.expect(fmt.Sprint(Needed(s.image)), "[1 2 3 4]")
}

func TestLimitsDoNotBlock(t *testing.T) {
	s := newScene(t, 2)
	s.create("single", 1)
	s.create("pair", 1, 2)
	s.lagging(1, "<nil>")
	s.lagging(2, "<nil>")
	for _, want := range []string{"offline with their node, including single-0", "acks=all, including pair-0", "voters [1]"} {
		s.expect(Limits(s.image, WithNames), want)
		s.expectNoName(Limits(s.image, WithoutNames))
	}
}
