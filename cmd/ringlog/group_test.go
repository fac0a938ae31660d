package main

import (
	"context"
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

// Who is in a group is shown with what each has; one member more than there are partitions is idle, and says why.
// While they are there, nobody moves their offsets or deletes the group.
func TestAGroupWithMembersIsDescribedAndNotReset(t *testing.T) {
	broker := startConsumerGroupBroker(t)
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			g := newConsumerGroup(t, broker, 2)
			options := []kgo.Opt{}
			if protocol == "consumer" {
				options = append(options, kgo.ServerSideBalancer(), kgo.Balancers(kgo.CooperativeStickyBalancer()))
			}
			for _, name := range []string{"a", "b", "c"} {
				_, leave := g.join(name, append(options, kgo.ClientID(name))...)
				defer leave()
			}
			ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
			var report groupReport
			for deadline := time.Now().Add(patience); ; {
				output, complaint, code := ask.execute(t, strings.NewReader(""), "group", "describe", g.topic, "--json")
				reports := []groupReport{{}}
				if code == exitOK { // not before the first of them has joined
					if err := json.Unmarshal([]byte(output), &reports); err != nil || len(reports) != 1 {
						t.Fatalf("%s: %v", output, err)
					}
				}
				report = reports[0]
				idle := 0
				for _, m := range report.Members {
					if m.Idle {
						idle++
					}
				}
				if report.State == "Stable" && len(report.Members) == 3 && idle == 1 && len(report.Partitions) == 2 {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("%s%s", output, complaint)
				}
			}
			for _, p := range report.Partitions {
				if p.Member == "" || p.Client == "" || p.Start == nil || p.End == nil {
					t.Errorf("%+v", p)
				}
			}
			if report.Type != protocol || (report.Epoch != nil) != (protocol == "consumer") || report.Protocol == "" {
				t.Errorf("%+v", report)
			}
			output, _, code := ask.execute(t, strings.NewReader(""), "group", "describe", g.topic)
			if code != exitOK || strings.Count(output, " is idle: the group has more members than partitions to read") != 1 {
				t.Errorf("exit code %d:\n%s", code, output)
			}
			for _, command := range [][]string{{"reset", g.topic, "--to", "end", "--execute"}, {"delete", g.topic}} {
				_, complaint, code := ask.execute(t, strings.NewReader(""), append([]string{"group"}, command...)...)
				if code != exitRefused || !strings.Contains(complaint, "ringlog group describe") {
					t.Errorf("%v: exit code %d, %s", command, code, complaint)
				}
			}
		})
	}
}

// While members join, a broker does not tell what they read: their lag is unknown, not 0, and said to be so of the group that was asked
// for, whatever others have committed. Who they are is told all the same.
func TestTheLagOfAGroupThatIsJoiningIsUnknown(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "group.initial.rebalance.delay.ms=600000"}}) // it joins until the end
	ask := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, ask, "", "topic", "create", "orders")
	succeed(t, ask, "a\nb\nc\n", "produce", "orders")
	succeed(t, ask, "", "group", "reset", "billing", "--topic", "orders", "--to", "beginning", "--execute")
	ctx, giveUp := context.WithCancel(t.Context())
	member, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.ConsumerGroup("shipping"), kgo.ConsumeTopics("orders"), kgo.ClientID("truck"),
		kgo.RebalanceTimeout(patience), kgo.SessionTimeout(patience), kgo.WithContext(ctx))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	defer giveUp() // else it would close once it has joined

	var described string
	for deadline := time.Now().Add(patience); !strings.Contains(described, "PreparingRebalance, 1 member"); {
		if time.Now().After(deadline) {
			t.Fatalf("nobody joins: %s", described)
		}
		described, _, _ = ask.execute(t, strings.NewReader(""), "group", "describe", "shipping")
	}
	for _, want := range []string{", lag not known while members join\n", "MEMBER", "truck"} {
		if !strings.Contains(described, want) {
			t.Errorf("%q is not in\n%s", want, described)
		}
	}
	if output := succeed(t, ask, "", "group", "describe", "shipping", "--json"); !strings.Contains(output, `"lag": null`) {
		t.Errorf("programs read another lag:\n%s", output)
	}
	for _, groups := range [][]string{{"shipping"}, {}, {"billing", "shipping"}} {
		output, complaint, code := ask.execute(t, strings.NewReader(""), append([]string{"lag", "--interval", "10ms"}, groups...)...)
		if code != exitOK || !strings.HasPrefix(complaint, "group shipping has committed nothing, and its members are still joining: ") || strings.Count(complaint, "group ") != 1 ||
			strings.Contains(output, "billing") != (len(groups) != 1) {
			t.Errorf("ringlog lag %s: exit code %d\n%s%s", strings.Join(groups, " "), code, output, complaint)
		}
	}
	joiningInJSON(t, ask)
}

// joiningInJSON is what a program finds of a group whose members are still joining: more than an empty list, which a group that reads nothing has.
func joiningInJSON(t *testing.T, s script) {
	t.Helper()
	var entries []lagReport
	if err := json.Unmarshal([]byte(succeed(t, s, "", "lag", "--interval", "10ms", "--json")), &entries); err != nil {
		t.Fatal(err)
	}
	states := map[string]string{}
	for i := range entries {
		states[entries[i].Group+"/"+entries[i].Topic] = entries[i].GroupState
	}
	if want := map[string]string{"billing/orders": "Empty", "shipping/": "PreparingRebalance"}; !maps.Equal(states, want) {
		t.Errorf("programs read %v, want %v", states, want)
	}
}

// A total of 0 is not all while members join: they may read topics in which the group has committed nothing.
func TestTheLagOfAGroupInWords(t *testing.T) {
	none, some := int64(0), int64(7)
	for _, c := range []struct {
		report groupReport
		want   string
	}{
		{groupReport{groupListing: groupListing{State: "Stable"}, Partitions: []progressReport{{Lag: &some}}, Lag: &some}, "lag 7"},
		{groupReport{Partitions: []progressReport{{Lag: &none, PastEnd: true}}, Lag: &none}, "past the end of 1 partition"},
		{groupReport{Partitions: []progressReport{{Lag: &none, PastEnd: true}, {Lag: &some}}, Lag: &some}, "lag 7, past the end of 1 partition"},
		{groupReport{groupListing: groupListing{State: "PreparingRebalance"}, Partitions: []progressReport{{Lag: &none}}, Lag: &none},
			"lag 0; topics without a commit are known once members have joined"},
		{groupReport{groupListing: groupListing{State: "CompletingRebalance"}}, "lag not known while members join"},
		{groupReport{groupListing: groupListing{State: "Empty"}}, "nothing committed"},
		{groupReport{groupListing: groupListing{State: "Stable"}, Partitions: []progressReport{{}}, Uncommitted: 9}, "lag not known: up to 9 in 1 partition without a commit"},
	} {
		if got := c.report.lagInWords(); got != c.want {
			t.Errorf("of a group that is %s: %q, want %q", c.report.State, got, c.want)
		}
	}
}
