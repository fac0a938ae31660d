package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/testenv"
)

func TestExceptionsMatchTheFaultModel(t *testing.T) {
	page, err := os.ReadFile("../../docs/operating/fault-model.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Warnings and holds after routine events")
	section, _, _ = strings.Cut(section, "\n## ")
	listed, want := map[string]bool{}, map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `?([^`|]+)([^|]*)").FindAllStringSubmatch(section, -1)[1:] {
		listed[row[1]] = strings.Contains(row[2], "fails")
	}
	for kind, e := range exceptions {
		want[kind] = e.fails
	}
	if !maps.Equal(listed, want) {
		t.Errorf("names, and whether status fails:\nfault model: %v\nexplorer:    %v", listed, want)
	}
}

func TestRoutineGrammarHasExactlyTheRoutineEvents(t *testing.T) {
	want := []Action{CreateTopic, DeleteTopic, Configure, Churn, Write, Read, Commit, Grant, Revoke, Deny, TakeJobs, Settle, Wait,
		Kill, Stop, Start, Reboot, ColdCopy, Readdress, Setting, Upgrade, Finalize, Balance, Decommission, Trim}
	slices.Sort(want)
	drawn := map[Action]bool{}
	for seed := range uint64(300) {
		for _, s := range generateRoutine(seed, true).Steps {
			drawn[s.Action] = true
		}
	}
	if got := slices.Sorted(maps.Keys(drawn)); !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

func TestRoutineOracle(t *testing.T) {
	const gone, trimmed, live = mark(0), mark(1), mark(2)
	held := problem{Kind: "tier-objects-held"}
	for name, c := range map[string]struct {
		file    string
		marks   []mark
		warning problem
		event   Action
		want    []class
	}{
		"live records":                 {file: "node/a/logs/x/0.log", marks: []mark{live}},
		"deleted topic in salvage":     {file: "node/a/logs/x.salvage/0.log", marks: []mark{gone}, want: []class{retained}},
		"deleted topic in a kept file": {file: "node/a/logs/kept-1.spill", marks: []mark{gone, live}, want: []class{retained}},
		"silent hold":                  {file: "remote/0", marks: []mark{gone}, event: ColdCopy, want: []class{retained}},
		"reported hold":                {file: "remote/0", marks: []mark{gone}, event: ColdCopy, warning: held},
		"hold without its event":       {file: "remote/0", marks: []mark{gone}, event: Stop, warning: held, want: []class{retained, warned}},
		"hold of another place":        {file: "node/a/0.log", marks: []mark{gone}, event: ColdCopy, warning: held, want: []class{retained}},
		"trimmed object":               {file: "remote/0", marks: []mark{trimmed}, want: []class{retained}},
		"partly trimmed object":        {file: "remote/0", marks: []mark{trimmed, live}},
		"unlisted warning":             {file: "empty", warning: problem{Kind: "settings-differ"}, want: []class{warned}},
		"salvage of committed writes":  {file: "empty", warning: problem{Kind: "records-salvaged", Unhealthy: true}, want: []class{warned}},
	} {
		dir, kept := t.TempDir(), partition{topic: "topic1"}
		r := &run{dir: dir, trace: t.Output(), ledger: newLedger(), nodes: []*node{{dir: filepath.Join(dir, "node")}},
			plan: Plan{Routine: true, Topics: []Topic{{Name: "topic1"}, {Name: "topic2"}}, Steps: []step{{Action: c.event}}}}
		for offset, p := range []partition{{topic: "topic2"}, kept, kept} {
			r.ledger.acknowledge(r.ledger.send(entry{partition: p}), int64(offset), true)
		}
		r.ledger.noteTrimmed(kept.topic, 2)
		path := filepath.Join(dir, c.file)
		if err := errors.Join(emptyDir(filepath.Dir(path)), os.WriteFile(path, fmt.Append(nil, c.marks), 0o644)); err != nil {
			t.Fatal(err)
		}
		var s status
		if c.warning.Kind != "" {
			s.Findings = []problem{c.warning}
		}
		end := ending{exists: map[string]bool{kept.topic: true}, starts: map[partition]int64{kept: 2}, served: map[position]mark{{kept, 2}: live}}
		if got := r.judgeRoutine(s, end); !slices.Equal(classes(got), c.want) || r.failsOnlyByException(s) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// The hold shows that the broker has noticed the event.
func TestRoutineEventsReachTheBroker(t *testing.T) {
	t.Parallel()
	for event, hold := range map[Action]string{Reboot: "tier-deletion-delayed", ColdCopy: "tier-objects-held"} {
		t.Run(string(event), func(t *testing.T) {
			testenv.SoakOnly(t)
			t.Parallel()
			if err := (&node{dir: t.TempDir()}).reboot(); err != nil {
				t.Skip(needsMountNamespace, err)
			}
			one, write, upload := []int32{1}, step{Action: Write, What: acksAll}, step{Action: Wait, Duration: 5 * time.Second}
			findings, report := execute(t, Plan{Routine: true, Deployment: deployment{Standalone: true, Brokers: 1, Disks: 1, Shards: 1},
				Topics: []Topic{{Name: "topic1", Partitions: 1, Factor: 1, Tiered: true, Rolling: true}},
				Steps: []step{{Action: CreateTopic, Topic: "topic1"}, write, upload, write, upload, {Action: event, Nodes: one}, {Action: Start, Nodes: one},
					{Action: Settle}, upload, {Action: DeleteTopic, Topic: "topic1"}}})
			if len(findings) > 0 || !strings.Contains(report, hold) {
				t.Error(report)
			}
		})
	}
}

const needsMountNamespace = "a simulated reboot needs a mount namespace; this test runs as root on Linux:"

func TestRoutineHistory(t *testing.T) {
	t.Parallel()
	if err := (&node{dir: t.TempDir()}).reboot(); err != nil {
		t.Skip(needsMountNamespace, err)
	}
	two, write := []int32{2}, step{Action: Write, What: idempotent}
	ledgerOf(t, Plan{Routine: true, Deployment: deployment{Brokers: 3, Disks: 1, Shards: 1},
		Topics: []Topic{{Name: "topic1", Partitions: 1, Factor: 3}, {Name: "topic2", Partitions: 1, Factor: 3}},
		Steps: []step{{Action: CreateTopic, Topic: "topic1"}, {Action: CreateTopic, Topic: "topic2"}, write,
			{Action: ColdCopy, Nodes: two}, {Action: Reboot, Nodes: two}, {Action: Readdress, Nodes: two}, {Action: Settle},
			{Action: DeleteTopic, Topic: "topic2"}, {Action: Configure, Topic: "topic1", What: "retention.ms=3600000"}, write}})
}
