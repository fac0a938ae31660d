package controller

import (
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

func TestBetterConnectedVoterTakesOver(t *testing.T) {
	const none = -1
	for name, c := range map[string]struct {
		own, other []int32 // the links of the controller on node 0, and of voter 1; broker 3 is silent
		seconds    int
		want       int32
	}{
		"it reaches the fenced broker": {[]int32{1, 2}, []int32{0, 2, 3}, 20, 1},
		"only briefly":                 {[]int32{1, 2}, []int32{0, 2, 3}, 3, none},
		"the broker is down":           {[]int32{1, 2}, []int32{0, 2}, 20, none},
		"it would lose another":        {[]int32{1, 2}, []int32{0, 3}, 20, none},
		"both reach it":                {[]int32{1, 2, 3}, []int32{0, 2, 3}, 20, none},
		"it runs an older release":     {[]int32{1, 2}, nil, 20, none},
	} {
		s, got := newScene(t, 4), int32(none)
		s.run(10, func(h *Heartbeat) bool { return h.ID != 3 })
		for range c.seconds {
			s.run(1, func(h *Heartbeat) bool {
				h.Links = map[int32][]int32{0: c.own, 1: c.other}[h.ID]
				return h.ID != 3
			})
			if voter, found := s.Successor(s.now, s.image, 0); found {
				got = voter
			}
		}
		if got != c.want {
			t.Errorf("%s: the successor is %d, want %d", name, got, c.want)
		}
	}
}

func TestLeadershipDoesNotReturnToAnUnreachableBroker(t *testing.T) {
	s := newScene(t, 3)
	s.apply(meta.RaiseLevel{Level: meta.LevelMax})
	s.apply(meta.CreateTopics{Topics: []meta.NewTopic{{Name: "t", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{0, 1, 2}}}}})
	s.apply(meta.ElectLeaders{Elections: []meta.Election{{Topic: meta.TopicID{1}, Leader: 1}}})
	b, _ := s.image.Broker(2)
	var leaders []int32
	for _, peers := range [][]int32{{0}, nil} {
		s.apply(meta.ReportUnreachable{Broker: 2, BrokerEpoch: b.Epoch, Peers: peers})
		s.run(int(2*time.Minute/time.Second), healthy)
		topic, _ := s.image.Topic("t")
		leaders = append(leaders, topic.Partitions[0].Leader)
	}
	if !slices.Equal(leaders, []int32{1, 0}) {
		t.Errorf("the leaders during and after the fault are %v", leaders)
	}
}
