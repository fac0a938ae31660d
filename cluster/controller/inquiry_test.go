package controller

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

const (
	testSilence = 2 * time.Second
	testTerm    = 5
)

// pingScene has three voters. Node 1 is the controller, and broker 0 the one that falls silent.
type pingScene struct {
	*scene
	witnesses [3]Witness
	timeouts  [3]time.Duration
}

type reach func(from, to int32) bool

func everyone(_, _ int32) bool       { return true }
func withoutZero(from, _ int32) bool { return from != 0 }
func nobody(_, _ int32) bool         { return false }

func newPingScene(t *testing.T, replicas ...[]int32) *pingScene {
	s := &pingScene{newScene(t, 3), [3]Witness{{Self: 0}, {Self: 1}, {Self: 2}}, [3]time.Duration{testSilence, testSilence, testSilence}}
	s.apply(meta.RaiseLevel{Level: meta.LevelMax})
	for i := range replicas {
		topic := meta.NewTopic{Name: string(rune('a' + i)), Replicas: replicas[i : i+1]}
		if err := topic.Draw(rand.NewChaCha8([32]byte{byte(i)}), 1); err != nil {
			t.Fatal(err)
		}
		s.apply(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	}
	s.config.SilenceTimeout, s.config.Witness = testSilence, &s.witnesses[1]
	return s
}

func (s *pingScene) begin(l *ShortLease, id int32) *Round {
	return l.Begin(s.now, s.image, s.beat(id).Process, s.timeouts[id])
}

// pass delivers pings and heartbeats for d, without any decision.
func (s *pingScene) pass(d time.Duration, reaches reach) {
	for range d / PingInterval {
		s.now += PingInterval
		for from := range int32(3) {
			for to := range int32(3) {
				if round := s.begin(new(ShortLease), from); round != nil && reaches(from, to) {
					s.witnesses[to].Record(s.now, s.image, round.Ping)
				}
			}
			if reaches(from, 1) {
				s.Heartbeat(s.now, s.image, s.beat(from))
			}
		}
	}
}

func (s *pingScene) inquire() {
	for _, i := range s.Inquire(s.now, s.image, testTerm) {
		for _, id := range i.Witnesses {
			s.Confirm(s.now, s.image, i, id, s.witnesses[id].Testify(s.now, testTerm, i.Question))
		}
	}
}

func (s *pingScene) fencesZero() bool {
	d, _ := s.Step(s.now, s.image)
	fence, ok := d.Command.(meta.FenceBroker)
	return ok && fence.ID == 0
}

func TestEarlyFencing(t *testing.T) {
	const session = 9 * time.Second
	led := [][]int32{{0, 1, 2}}
	for name, c := range map[string]struct {
		replicas [][]int32
		prepare  func(*pingScene)
		reaches  reach
		after    time.Duration
	}{
		"silent leader":            {led, nil, withoutZero, testSilence},
		"also with a sole replica": {[][]int32{{0}, {0, 1}}, nil, withoutZero, session},
		"sole replica elsewhere":   {[][]int32{{2}, {0, 1}}, nil, withoutZero, testSilence},
		"one successor is silent":  {[][]int32{{0, 1}, {0, 2}}, nil, func(from, _ int32) bool { return from == 1 }, session},
		"follows a silent leader":  {[][]int32{{0, 1}, {2, 0}}, nil, func(from, _ int32) bool { return from == 1 }, session},
		"only sole replicas":       {[][]int32{{0}}, nil, withoutZero, session},
		"follower":                 {[][]int32{{1, 0, 2}}, nil, withoutZero, session},
		"heard by another voter":   {led, nil, func(from, to int32) bool { return from != 0 || to == 2 }, session},
		"successor is silent too":  {[][]int32{{0, 2}}, nil, func(from, _ int32) bool { return from == 1 }, session},
		"successor sends no pings": {[][]int32{{0, 2}}, func(s *pingScene) { s.timeouts[2] = 0 }, withoutZero, session},
		"witness is paused":        {led, nil, func(from, to int32) bool { return from != 0 && to != 2 }, session},
		"broker sends no pings":    {led, func(s *pingScene) { s.timeouts[0] = 0 }, withoutZero, session},
		"only its predecessor did": {led, func(s *pingScene) {
			s.pass(time.Second, everyone)
			s.timeouts[0] = 0
			s.witnesses[1].brokers[0].Epoch--
			s.witnesses[2].brokers[0].Epoch--
		}, withoutZero, session},
		"broker has longer timeout": {led, func(s *pingScene) { s.timeouts[0] = 4 * time.Second }, withoutZero, 4 * time.Second},
		"controller has longer one": {led, func(s *pingScene) { s.config.SilenceTimeout = 5 * time.Second }, withoutZero, 5 * time.Second},
		"controller has it off":     {led, func(s *pingScene) { s.config.SilenceTimeout = 0 }, withoutZero, session},
		"last in-sync replica": {[][]int32{{0, 1}, {0, 2}}, func(s *pingScene) {
			s.fence(2, false)
			s.apply(meta.UnfenceBroker{ID: 2, Epoch: s.beat(2).Epoch})
		}, withoutZero, session},
	} {
		s := newPingScene(t, c.replicas...)
		if c.prepare != nil {
			c.prepare(s)
		}
		s.pass(2*time.Second, everyone)
		began := s.now
		for ; !s.fencesZero() && s.now < time.Minute; s.inquire() {
			s.pass(PingInterval, c.reaches)
		}
		if s.now-began != c.after {
			t.Errorf("%s: fenced after %v, want %v", name, s.now-began, c.after)
		}
	}
}

func TestLastToReturnFromACommonPauseIsNotFenced(t *testing.T) {
	for name, c := range map[string]struct {
		pause reach
		late  time.Duration
	}{"all nodes": {nobody, testSilence}, "all replicas": {func(from, _ int32) bool { return from == 1 }, pingGapMax}} {
		s := newPingScene(t, []int32{0, 2})
		s.pass(time.Second, everyone)
		s.pass(3*time.Second, c.pause)
		s.pass(c.late, withoutZero)
		if s.inquire(); s.fencesZero() {
			t.Errorf("fenced after a pause of %s", name)
		}
	}
}

func TestTestimonyMustProveTheExpiry(t *testing.T) {
	for name, spoil := range map[string]func(s *pingScene, term *uint64){
		"":             func(*pingScene, *uint64) {},
		"other term":   func(_ *pingScene, term *uint64) { *term-- },
		"other voters": func(s *pingScene, _ *uint64) { s.witnesses[2].brokers[0].Voters = []int32{0, 2, 3} },
		"true only after the question": func(s *pingScene, _ *uint64) {
			s.witnesses[2].brokers[0].pings.last += PingInterval
			s.pass(PingInterval, withoutZero)
		},
		"ping meanwhile": func(s *pingScene, _ *uint64) { s.pass(PingInterval, func(_, to int32) bool { return to == 1 }) },
		"new controller": func(s *pingScene, _ *uint64) { s.Controller = New(s.now, s.config, s.image, -1) },
	} {
		s, term := newPingScene(t, []int32{0, 1, 2}), uint64(testTerm)
		s.pass(time.Second, everyone)
		s.pass(testSilence, withoutZero)
		i := s.Inquire(s.now, s.image, term)[0]
		spoil(s, &term)
		s.Confirm(s.now, s.image, i, 2, s.witnesses[2].Testify(s.now, term, i.Question))
		s.pass(time.Second, everyone) // withdraws nothing
		if fenced, granted := s.fencesZero(), s.Grant(s.image, i.Process) != 0; fenced != (name == "") || granted == fenced {
			t.Errorf("%q: fenced %t, granted %t", name, fenced, granted)
		}
	}
}

func TestControllerWakesWhenASilenceIsDue(t *testing.T) {
	s := newPingScene(t, []int32{0, 1, 2})
	s.pass(time.Second, everyone)
	s.pass(testSilence-PingInterval, withoutZero)
	s.Step(s.now, s.image)
	if s.inquire(); s.Pause() != PingInterval {
		t.Errorf("pauses for %v", s.Pause())
	}
}

func TestProbationDoubles(t *testing.T) {
	s := newPingScene(t, []int32{0, 1, 2})
	topic, _ := s.image.Topic("a")
	s.apply(meta.ElectLeaders{Elections: []meta.Election{{Topic: topic.ID, Leader: 1}}})
	for _, c := range []struct{ healthy, want time.Duration }{{time.Second, time.Minute}, {0, 2 * time.Minute}, {probationMemory, time.Minute}} {
		s.pass(c.healthy, everyone)
		s.pass(testSilence, withoutZero)
		returned := s.now + PingInterval
		for elected := false; !elected && s.now < returned+time.Hour; _, elected = s.electPreferred(s.now, s.image) {
			s.pass(PingInterval, everyone)
		}
		if s.now-returned != c.want {
			t.Errorf("leads again after %v, want %v", s.now-returned, c.want)
		}
	}
}

func TestShortLease(t *testing.T) {
	plain, grant := Pong{Term: testTerm}, Pong{Term: testTerm, Grant: 1}
	for name, c := range map[string]struct {
		after   time.Duration
		voters  []int32
		pongs   []Pong
		renewed bool
	}{
		"majority without the controller": {PingInterval, nil, []Pong{plain, plain}, true},
		"controller alone":                {PingInterval, nil, []Pong{grant}, false},
		"new voters, no grant":            {PingInterval, []int32{0, 1, 3}, []Pong{plain, plain}, false},
		"new voters":                      {PingInterval, []int32{0, 1, 3}, []Pong{plain, grant}, true},
		"expired, no grant":               {testSilence, nil, []Pong{plain, plain, plain}, false},
		"expired, deposed controller":     {testSilence, nil, []Pong{grant, {Term: testTerm + 1}}, false},
		"expired":                         {testSilence, nil, []Pong{grant, plain}, true},
	} {
		s, l := newPingScene(t), new(ShortLease)
		s.begin(l, 0)
		first := l.Expiry()
		s.now += c.after
		round := s.begin(l, 0)
		if c.voters != nil {
			round.Voters = slices.Clone(c.voters)
		}
		for voter, pong := range c.pongs {
			if l.Receive(s.now, round, int32(voter), pong) != 0 {
				l.Resume(round)
			}
		}
		if (l.Expiry() > first) != c.renewed || l.Expiry() >= s.now+round.expiredAfter() {
			t.Errorf("%s: the expiry went from %v to %v", name, first, l.Expiry())
		}
	}
}

func TestNoShortLeaseInASmallQuorum(t *testing.T) {
	s := newScene(t, 2)
	s.apply(meta.RaiseLevel{Level: meta.LevelMax})
	if l := new(ShortLease); l.Begin(s.now, s.image, s.beat(0).Process, testSilence) != nil || l.Expiry() != 0 {
		t.Error("the broker pings")
	}
}

func TestChangeOfVotersVoidsTestimony(t *testing.T) {
	s := newPingScene(t, []int32{0, 1, 2})
	s.pass(time.Second, everyone)
	s.pass(testSilence, withoutZero)
	i := s.Inquire(s.now, s.image, testTerm)[0]
	s.apply(meta.NominateVoters{IDs: []int32{1}})
	demotion, _ := changeVoters(s.image)
	s.apply(demotion.Command)
	if s.Confirm(s.now, s.image, i, 2, time.Second); s.fencesZero() {
		t.Error("fenced by the former voters")
	}
	w := &s.witnesses[2]
	if w.Record(s.now, s.image, Ping{Process: s.beat(1).Process}); w.Testify(s.now, testTerm, i.Question) != 0 {
		t.Error("testified about pings from before the change")
	}
}

func TestFencedOrReplacedProcessGetsNoSupport(t *testing.T) {
	s := newPingScene(t)
	old := s.beat(0).Process
	if s.fence(0, false); s.Grant(s.image, old) != 0 {
		t.Error("granted a lease to a fenced broker")
	}
	s.restart(0)
	if s.pass(time.Second, everyone); s.Grant(s.image, old) != 0 || s.witnesses[2].Record(s.now, s.image, Ping{Process: old}) {
		t.Error("supported a replaced process")
	}
}

func TestLateGrantFromASmallQuorumDoesNotLiftTheExpiry(t *testing.T) {
	s, l := newPingScene(t), new(ShortLease)
	s.begin(l, 0)
	if l.Resume(&Round{Ping: Ping{Timeout: testSilence, Voters: []int32{1}}}); l.Expiry() == 0 {
		t.Error("the lease no longer expires")
	}
}
