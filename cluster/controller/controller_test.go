package controller

import (
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

type scene struct {
	*Controller
	t     *testing.T
	image *meta.Image
	now   time.Duration
}

func newScene(t *testing.T, nodes int32) *scene {
	s := &scene{t: t, image: meta.NewImage()}
	s.apply(meta.FormatCluster{ClusterID: "c"})
	for id := range nodes {
		s.apply(meta.JoinCluster{ID: id, PeerAddress: "a", Voters: 3})
		s.apply(meta.StartBroker{ID: id})
	}
	s.Controller = New(0, Config{SessionTimeout: 9 * time.Second, RebalanceInterval: time.Minute}, s.image, -1)
	s.run(1, healthy)
	return s
}

func (s *scene) apply(command meta.Command) {
	var err error
	if s.image, _, _, err = meta.Apply(s.image, s.image.Index+1, command); err != nil {
		s.t.Fatal(err)
	}
}

func healthy(*Heartbeat) bool { return true }

// run lets seconds pass. send may change or drop each heartbeat.
func (s *scene) run(seconds int, send func(*Heartbeat) bool) {
	for range seconds {
		s.now += time.Second
		for _, b := range s.image.Nodes() {
			if beat := (Heartbeat{Process: Process{b.ID, b.Epoch}, Applied: s.image.Index, Fenced: b.Fenced}); send(&beat) {
				s.Heartbeat(s.now, s.image, beat)
			}
		}
		for d, ok := s.Step(s.now, s.image); ok; d, ok = s.Step(s.now, s.image) {
			s.apply(d.Command)
		}
	}
}

func TestFencing(t *testing.T) {
	const never, epoch = 30, 3 // of broker 0
	reports := func(from int32, epoch int64) func(*Heartbeat) bool {
		return func(h *Heartbeat) bool {
			if h.ID >= from {
				h.Gone = []Process{{0, epoch}}
			}
			return true
		}
	}
	for name, c := range map[string]struct {
		after int
		send  func(*Heartbeat) bool
	}{
		"silent":          {9, func(h *Heartbeat) bool { return h.ID != 0 }},
		"no metadata":     {9, func(h *Heartbeat) bool { h.Applied *= uint64(h.ID); return true }},
		"stalled":         {1, func(h *Heartbeat) bool { h.Stalled = h.ID == 0; return true }},
		"two witnesses":   {1, reports(1, epoch)},
		"one witness":     {never, reports(2, epoch)},
		"earlier process": {never, reports(1, epoch-1)},
	} {
		s := newScene(t, 3)
		for second := 1; second < never; second++ {
			if s.run(1, c.send); s.image.Alive(0) != (second < c.after) || !s.image.Alive(1) {
				t.Fatalf("%s: alive is %t after %d s", name, s.image.Alive(0), second)
			}
		}
		if s.run(1, healthy); !s.image.Alive(0) {
			t.Errorf("%s: still fenced after recovery", name)
		}
	}
}

func TestPausedControllerFencesNobody(t *testing.T) {
	s := newScene(t, 3)
	if d, ok := s.Step(s.now+30*time.Second, s.image); ok {
		t.Errorf("decided %+v", d)
	}
}

func TestPreferredLeaderReturns(t *testing.T) {
	s, id := newScene(t, 3), meta.TopicID{1}
	s.apply(meta.CreateTopics{Topics: []meta.NewTopic{{Name: "t", ID: id, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 3}}})
	s.apply(meta.ElectLeaders{Elections: []meta.Election{{Topic: id, Leader: 2}}})
	for _, want := range []int32{2, 0} {
		s.run(30, healthy)
		if topic, _ := s.image.Topic("t"); topic.Partitions[0].Leader != want {
			t.Errorf("leader at %v is not %d", s.now, want)
		}
	}
}

func TestRestartedBrokerLeadsOnceClientsCanReachIt(t *testing.T) {
	for _, c := range []struct {
		interval, restart, leads int // seconds
	}{{300, 230, 300}, {300, 250, 600}, {10, 15, 30}} {
		s, id := newScene(t, 3), meta.TopicID{1}
		s.Controller = New(0, Config{SessionTimeout: 9 * time.Second, RebalanceInterval: time.Duration(c.interval) * time.Second}, s.image, -1)
		s.run(c.restart-1, healthy)
		previous, _ := s.image.Broker(0)
		s.apply(meta.StartBroker{ID: 0, PreviousEpoch: previous.Epoch})
		s.run(2, healthy)
		s.apply(meta.CreateTopics{Topics: []meta.NewTopic{{Name: "t", ID: id, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 3}}})
		s.apply(meta.ElectLeaders{Elections: []meta.Election{{Topic: id, Leader: 2}}})
		for second := c.restart + 3; second <= c.leads; second++ {
			s.run(1, healthy)
			topic, _ := s.image.Topic("t")
			if leader := topic.Partitions[0].Leader; (leader == 0) != (second == c.leads) {
				t.Fatalf("%+v: the leader after %d s is %d", c, second, leader)
			}
		}
	}
}

func TestQuorumSize(t *testing.T) {
	for nodes, want := range map[int32]int{1: 1, 2: 1, 3: 3, 6: 3} {
		if voters, _ := newScene(t, nodes).image.Voters(); len(voters) != want {
			t.Errorf("%d nodes have the voters %v", nodes, voters)
		}
	}
}

func TestVoterStaysUntilItsReplacementVotes(t *testing.T) {
	s := newScene(t, 4)
	s.apply(meta.NominateVoters{IDs: []int32{0, 2, 3}})
	for _, c := range []struct {
		stalled bool
		want    []int32
	}{{true, []int32{0, 1, 2}}, {false, []int32{0, 2, 3}}} {
		s.run(2, func(h *Heartbeat) bool { h.Stalled = c.stalled && h.ID == 3; return true })
		if voters, _ := s.image.Voters(); !slices.Equal(voters, c.want) {
			t.Errorf("replacement stalled %t: voters %v, want %v", c.stalled, voters, c.want)
		}
	}
}

func TestPauseEndsWhenASessionDoes(t *testing.T) {
	s := newScene(t, 3)
	s.now += 300 * time.Millisecond
	b, _ := s.image.Broker(0)
	s.Heartbeat(s.now, s.image, Heartbeat{Process: Process{b.ID, b.Epoch}, Applied: s.image.Index})
	silentSince := s.now
	s.now += 200 * time.Millisecond
	for steps := 1; ; steps++ {
		for _, b := range s.image.Brokers()[1:] {
			s.Heartbeat(s.now, s.image, Heartbeat{Process: Process{b.ID, b.Epoch}, Applied: s.image.Index})
		}
		if d, ok := s.Step(s.now, s.image); ok {
			if took := s.now - silentSince; took != 9*time.Second || steps > 10 {
				t.Errorf("%v after %v and %d steps", d, took, steps)
			}
			return
		}
		s.now += s.Pause()
	}
}
