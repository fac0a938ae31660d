package main

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
)

func TestPlansRepeatAndReplay(t *testing.T) {
	for seed := range uint64(50) {
		plan := Generate(seed, true)
		encoded, err := json.Marshal(Generate(seed, true))
		var decoded Plan
		if err != nil || json.Unmarshal(encoded, &decoded) != nil || decoded.String() != plan.String() {
			t.Fatalf("got\n%v\nwant\n%v\n(%v)", decoded, plan, err)
		}
		if unmixed := Generate(seed, false); len(unmixed.Deployment.Previous) > 0 || len(plan.Deployment.Previous) == 0 && !reflect.DeepEqual(unmixed, plan) {
			t.Fatalf("without the previous release, seed %d gives\n%v", seed, unmixed)
		}
	}
}

func TestGeneratorCoversGrammar(t *testing.T) {
	unseen := []Action{CreateTopic, DeleteTopic, Write, Read, Commit, Grant, Revoke, Deny, Settle, Wait, Kill, Stop, Start, Freeze, Slow, Thaw,
		Clock, Setting, Upgrade, Snapshot, Restore, Wipe, Unmount, Mount, Swap, Remove, Flip, Cut, Reconnect, Elect, ElectUnclean, Drain, Move,
		Reassign, Balance, Decommission, Recover, Finalize, Trim, TakeJobs, ResetQueue, WriteSource, Mirror, Promote, Exchange, Isolate}
	for seed := range uint64(500) {
		plan, snapshots := Generate(seed, true), map[string]bool{}
		for _, s := range plan.Steps {
			unseen = slices.DeleteFunc(unseen, func(a Action) bool { return a == s.Action })
			snapshots[s.What] = snapshots[s.What] || s.Action == Snapshot
			if s.Action == Restore && !snapshots[s.What] || len(without(s.Nodes, plan.Deployment.nodes())) > 0 || s.Topic != "" && plan.topic(s.Topic).Name == "" {
				t.Fatalf("step %q refers to something that does not exist:\n%v", s, plan)
			}
		}
	}
	if len(unseen) > 0 {
		t.Errorf("never drawn: %v", unseen)
	}
}

func TestPreviousReleaseIsAmongTheFounders(t *testing.T) {
	for seed := range uint64(500) {
		if d := Generate(seed, true).Deployment; mixedRelease(d) && d.Controllers > 0 && len(without(d.Previous, d.brokers())) == 0 {
			t.Errorf("seed %d: %v", seed, d)
		}
	}
}

func TestExtensionsKeepTheOtherSteps(t *testing.T) {
	for seed := range uint64(200) {
		plan := Generate(seed, false)
		g := &generator{plan: Generate(seed, false)}
		g.plan.Seed++ // other extensions
		g.extend()
		rest := plan.Steps
		for _, s := range g.plan.Steps {
			if len(rest) > 0 && reflect.DeepEqual(s, rest[0]) {
				rest = rest[1:]
			}
		}
		if len(rest) > 0 {
			t.Fatalf("got\n%v\nfrom\n%v", g.plan, plan)
		}
	}
}

func TestShrinkKeepsWhatFails(t *testing.T) {
	fails := func(p Plan) bool {
		return p.has(Write) && slices.ContainsFunc(p.Steps, func(s step) bool { return s.Action == Kill && slices.Contains(s.Nodes, 2) })
	}
	shrunk := 0
	for seed := range uint64(50) {
		plan := Generate(seed, false)
		if !fails(plan) {
			continue
		}
		shrunk++
		small := shrink(plan, fails)
		if !fails(small) || len(small.Steps) != 2 || len(small.Steps[0].Nodes)+len(small.Steps[1].Nodes) != 1 {
			t.Errorf("shrunk to\n%v", small)
		}
		if !reflect.DeepEqual(plan, Generate(seed, false)) {
			t.Errorf("seed %d: Shrink changed its argument", seed)
		}
	}
	if shrunk == 0 {
		t.Error("no plan failed")
	}
}
