package lostlogs

import (
	"slices"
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
		if chosen, _ := choose(replicas, nil, 0); chosen != tail {
			t.Errorf("with broker %d first, broker %d is chosen", replicas[0].Broker, chosen.Broker)
		}
	}
}

func TestChoiceByLeaderEpoch(t *testing.T) {
	// A log has its last epoch from the offset since on. An epoch of -1 is not reported.
	log := func(end int64, epoch int32, since int64, gaps ...Range) *Replica {
		r := &Replica{Remains: Remains{End: end, Gaps: gaps}}
		for _, gap := range gaps {
			r.GapOffsets += gap.To - gap.From
		}
		if epoch >= 0 {
			r.LastEpoch = &Epoch{epoch, since}
		}
		return r
	}
	diverged, newer, journalOnly := log(400, 4, 0), log(350, 5, 300), log(350, 5, 312, Range{0, 312})
	unknown, shortOlder, longer := log(400, -1, 0), log(320, 4, 0), log(360, 5, 300)
	smallGap, shortUnknown := log(350, 5, 300, Range{10, 20}), log(350, -1, 0)
	gapsInTail, largeGap := log(400, 4, 0, Range{290, 330}, Range{340, 390}), log(350, 5, 300, Range{0, 55})
	emptied, trimmedNewer := &Replica{Remains: Remains{Start: 400, End: 400}}, &Replica{Remains: Remains{Start: 310, End: 350}}
	for name, c := range map[string]struct {
		lost, usable []*Replica
		best, rival  *Replica
	}{
		"the newer epoch wins":                    {lost: []*Replica{diverged, newer}, best: newer},
		"then the longer log":                     {lost: []*Replica{diverged, newer, longer}, best: longer},
		"a diverged tail is no match for a gap":   {lost: []*Replica{diverged, smallGap}, best: smallGap},
		"a newer journal alone does not win":      {lost: []*Replica{journalOnly, shortOlder}, best: shortOlder},
		"gaps in a diverged tail do not count":    {lost: []*Replica{log(350, 5, 300, Range{0, 65}), gapsInTail}, best: gapsInTail},
		"an empty log hides no gap of the others": {lost: []*Replica{emptied, journalOnly, shortOlder}, best: shortOlder},
		"older records decide a tie":              {lost: []*Replica{trimmedNewer, newer}, best: newer},
		"nor do they count twice":                 {lost: []*Replica{gapsInTail, largeGap, journalOnly}, best: largeGap},
		"a longer log without an epoch wins":      {lost: []*Replica{newer, unknown}, best: unknown},
		"a shorter one does not":                  {lost: []*Replica{shortUnknown, diverged}, best: diverged},
		"an impossible epoch is ignored":          {lost: []*Replica{log(350, 6, 300), diverged}, best: diverged},
		"a newer usable log is elected":           {lost: []*Replica{diverged}, usable: []*Replica{newer}, best: diverged, rival: newer},
		"a diverged usable log is not":            {lost: []*Replica{newer}, usable: []*Replica{diverged}, best: newer},
		"nor one that ends before any lost log":   {lost: []*Replica{shortOlder, journalOnly}, usable: []*Replica{log(330, 5, 312)}, best: shortOlder},
	} {
		for range 2 {
			if best, rival := choose(c.lost, c.usable, 5); best != c.best || rival != c.rival {
				t.Errorf("%s: the best is %+v, and the rival %+v", name, best, rival)
			}
			slices.Reverse(c.lost)
		}
	}
}
