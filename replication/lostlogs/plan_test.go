package lostlogs

import (
	"strings"
	"testing"

	"ringlog/meta"
)

func TestPlan(t *testing.T) {
	logs := []meta.ReplicaLog{{ID: meta.LogID{1}}, {ID: meta.LogID{2}}}
	replica := func(broker int32, state State, end int64) Replica {
		return Replica{Broker: broker, State: state, Log: logs[broker-1].ID.String(), Token: "token", Remains: Remains{End: end, KnownEnd: end}}
	}
	changed := func(r Replica, change func(*Replica)) Replica { change(&r); return r }
	lost := replica(1, StateLost, 10)
	withGap := func(r Replica, from, to int64) Replica {
		r.Gaps, r.GapOffsets = []Range{{from, to}}, to-from
		return r
	}
	journalOnly := withGap(replica(1, StateLost, 350), 0, 312)
	trimmed := changed(replica(2, StateLost, 110), func(r *Replica) { r.Start = 90 })
	for name, c := range map[string]struct {
		topic     meta.Topic
		leader    int32
		eligible  []int32
		responses []Replica
		request   Request
		broker    int32 // 0 if nothing is needed
		next      int64
		refusal   string
	}{
		"the longer remains go on":    {responses: []Replica{lost, replica(2, StateLost, 20)}, broker: 2, next: 1e9},
		"a short tail does not":       {responses: []Replica{journalOnly, replica(2, StateLost, 312)}, broker: 2, next: 1e9},
		"no election reuses offsets":  {responses: []Replica{journalOnly, replica(2, StateUsable, 312)}, broker: 1, next: 1e9},
		"a tail with more goes on":    {responses: []Replica{journalOnly, replica(2, StateLost, 37)}, broker: 1, next: 1e9},
		"the end decides a tie":       {responses: []Replica{replica(2, StateLost, 38), journalOnly}, broker: 1, next: 1e9},
		"deleted records are no gain": {responses: []Replica{replica(1, StateLost, 100), trimmed}, broker: 2, next: 1e9},
		"a gap among them is no loss": {responses: []Replica{withGap(replica(1, StateLost, 111), 0, 90), trimmed}, broker: 1, next: 1e9},
		"an empty replica does not":   {responses: []Replica{replica(1, StateLost, 0), replica(2, StateUsable, 0)}, broker: 1, next: 1e9},
		"nor does a shorter one":      {responses: []Replica{lost, replica(2, StateUsable, 9)}, broker: 1, next: 1e9},
		"a longer one is elected":     {responses: []Replica{lost, replica(2, StateUsable, 10)}, broker: 1, refusal: "elect --unclean"},
		"an eligible one takes over":  {eligible: []int32{2}, responses: []Replica{lost, replica(2, StateUsable, 0)}},
		"nothing is lost":             {responses: []Replica{replica(1, StateUsable, 1), replica(2, StateOffline, 0)}},
		"a broker is down":            {responses: []Replica{lost}, broker: 1, refusal: "brokers [2]"},
		"a disk is offline":           {responses: []Replica{lost, replica(2, StateOffline, 0)}, broker: 1, refusal: "brokers [2]"},
		"a broker has another log":    {responses: []Replica{lost, changed(replica(2, StateLost, 0), func(r *Replica) { r.Log = "old" })}, broker: 1, refusal: "brokers [2]"},
		"--partial goes on":           {responses: []Replica{lost}, request: Request{Partial: true}, broker: 1, next: 1e9},
		"but not without the leader":  {leader: 2, responses: []Replica{lost}, request: Request{Partial: true}, broker: 1, refusal: "its leader"},
		"a log cannot be read":        {responses: []Replica{lost, changed(replica(2, StateLost, 0), func(r *Replica) { r.Error = "denied" })}, broker: 1, refusal: "denied"},
		"a group was further":         {responses: []Replica{lost, replica(2, StateLost, 0), {Broker: 3, CommittedMax: 1_950_000_000}}, broker: 1, next: 3e9},
		"the operator knows more":     {responses: []Replica{lost, replica(2, StateLost, 0)}, request: Request{NextOffset: 7e9}, broker: 1, next: 7e9},
		"a mirror keeps its offsets":  {topic: meta.Topic{Mirror: &meta.TopicMirror{}}, responses: []Replica{lost, replica(2, StateLost, 0)}, broker: 1, next: 10},
		"an absurd commit is capped":  {responses: []Replica{lost, replica(2, StateLost, 0), {Broker: 3, CommittedMax: 1<<63 - 1}}, broker: 1, next: 17_593e9},
	} {
		p := meta.Partition{Leader: meta.NoLeader, Replicas: []int32{1, 2}, Logs: logs, ELR: c.eligible}
		if c.leader != 0 {
			p.Leader = c.leader
		}
		plan, needed := Plan(&c.topic, &p, c.responses, c.request)
		if needed != (c.broker != 0) || plan.Broker != c.broker || plan.NextOffset != c.next || !strings.Contains(plan.Error, c.refusal) ||
			(plan.Token != "") != (needed && c.refusal == "") {
			t.Errorf("%s: needed %t, %+v", name, needed, plan)
		}
	}
}

func TestNoElectionReusesTheOffsetsOfAReplicaThatIsNotChosen(t *testing.T) {
	p := &meta.Partition{Leader: meta.NoLeader, Replicas: []int32{1, 2, 3}, LogID: meta.LogID{1}}
	log := p.LogID.String()
	plan, _ := Plan(new(meta.Topic), p, []Replica{
		{Broker: 1, State: StateLost, Log: log, Remains: Remains{End: 320}},
		{Broker: 2, State: StateLost, Log: log, Remains: Remains{End: 350, Gaps: []Range{{0, 312}}, GapOffsets: 312}},
		{Broker: 3, State: StateUsable, Log: log, Remains: Remains{End: 330}},
	}, Request{})
	if plan.Broker != 1 || plan.Error != "" {
		t.Errorf("the plan is %+v", plan)
	}
}

func TestOnlyAConfirmedReplacementIsASuccess(t *testing.T) {
	plan := Partition{Topic: "t", Token: "a"}
	for want, response := range map[string]Response{
		"":             {Replaced: []string{"a"}},
		"no space":     {Partitions: []Partition{{Topic: "t", Error: "no space"}}},
		"not replaced": {Replaced: []string{"b"}},
	} {
		if replaced, failure := response.Outcome(plan); replaced != (want == "") || !strings.Contains(failure, want) {
			t.Errorf("%+v: %t, %q", response, replaced, failure)
		}
	}
}

func TestPlanGoesOnAboveAnEarlierReplacement(t *testing.T) {
	p := &meta.Partition{Replicas: []int32{1}, LogID: meta.LogID{1}, Reached: 1e9}
	missing := Replica{Broker: 1, State: StateLost, Log: p.LogID.String()}
	if plan, _ := Plan(new(meta.Topic), p, []Replica{missing}, Request{}); plan.NextOffset != 2e9 {
		t.Errorf("the plan is %+v", plan)
	}
}

func TestChoiceAmongThreeReplicasIgnoresTheirOrder(t *testing.T) {
	head := &Replica{Broker: 1, Remains: Remains{End: 100}}
	tail := &Replica{Broker: 2, Remains: Remains{End: 150, Gaps: []Range{{0, 95}}, GapOffsets: 95}}
	trimmed := &Replica{Broker: 3, Remains: Remains{Start: 90, End: 110}}
	for _, replicas := range [][]*Replica{{head, tail, trimmed}, {trimmed, head, tail}, {tail, trimmed, head}} {
		if chosen := mostComplete(replicas); chosen != tail {
			t.Errorf("with broker %d first, broker %d is chosen", replicas[0].Broker, chosen.Broker)
		}
	}
}
