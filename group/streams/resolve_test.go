package streams

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// joinTopology repartitions "orders" twice and joins the result with "users".
func joinTopology() Topology {
	return Topology{Subtopologies: []Subtopology{
		{ID: "0", SourceTopics: []string{"users"}, RepartitionSourceTopics: []TopicInfo{{Name: "second"}}, StateChangelogTopics: []TopicInfo{{Name: "store"}},
			CopartitionGroups: []CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}},
		{ID: "1", RepartitionSourceTopics: []TopicInfo{{Name: "first"}}, RepartitionSinkTopics: []string{"second"}},
		{ID: "2", SourceTopics: []string{"orders"}, RepartitionSinkTopics: []string{"first"}},
	}}
}

func TestResolve(t *testing.T) {
	type subs = []Subtopology
	type topics = map[string]int32
	for name, c := range map[string]struct {
		change func(subs, topics)
		want   string
	}{
		"new":               {func(subs, topics) {}, "status=3 3 8 8 second=3 store=3 first=8"},
		"ready":             {func(_ subs, m topics) { m["first"], m["second"], m["store"] = 8, 3, 3 }, " 3 8 8"},
		"missing source":    {func(_ subs, m topics) { delete(m, "users") }, "status=1"},
		"wrong changelog":   {func(_ subs, m topics) { m["store"] = 4 }, "status=2"},
		"too many tasks":    {func(_ subs, m topics) { m["orders"] = maxTasks / 2 }, "status=2"},
		"not copartitioned": {func(s subs, _ topics) { s[0].RepartitionSourceTopics[0].Partitions = 5 }, "status=2"},
		"fixed count": {func(s subs, _ topics) { s[1].RepartitionSourceTopics[0].Partitions, s[0].CopartitionGroups = 5, nil },
			"status=3 5 5 8 second=5 store=5 first=5"},
		"cycle":           {func(s subs, _ topics) { s[0].RepartitionSinkTopics = []string{"first"} }, "status=3 3 8 8 second=3 store=3 first=8"},
		"no writer":       {func(s subs, _ topics) { s[2].RepartitionSinkTopics = nil }, "invalid"},
		"no input":        {func(s subs, _ topics) { s[0] = Subtopology{} }, "invalid"},
		"duplicate id":    {func(s subs, _ topics) { s[2].ID = "0" }, "invalid"},
		"pattern":         {func(s subs, _ topics) { s[2].SourceTopicRegex = []string{".*"} }, "invalid"},
		"bad index":       {func(s subs, _ topics) { s[0].CopartitionGroups[0].SourceTopics[0] = -1 }, "invalid"},
		"sized changelog": {func(s subs, _ topics) { s[0].StateChangelogTopics[0].Partitions = 3 }, "invalid"},
		"too large": {func(s subs, _ topics) {
			s[0].StateChangelogTopics[0].Configs = []KeyValue{{Value: strings.Repeat("x", maxTopologyBytes)}}
		}, "invalid"},
	} {
		topology, existing := joinTopology(), topics{"users": 3, "orders": 8}
		c.change(topology.Subtopologies, existing)
		before := fmt.Sprint(topology)
		r, err := Resolve(topology, func(topic string) int32 { return existing[topic] })
		got := ""
		if err != nil {
			got = "invalid"
		} else if !r.Ready() {
			got = fmt.Sprint("status=", r.Status.Code)
		}
		for _, s := range r.Subtopologies {
			got += fmt.Sprint(" ", s.Tasks)
		}
		for _, topic := range r.Create {
			got += fmt.Sprint(" ", topic.Name, "=", topic.Partitions)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if fmt.Sprint(topology) != before {
			t.Errorf("%s: Resolve changed its argument", name)
		}
		if active := Assign(r, instances(1, 1), 0)[0].Active; (len(active) > 0) != r.Ready() {
			t.Errorf("%s: assigned %v with status %v", name, active, r.Status)
		}
	}
}

func TestTopologyEquality(t *testing.T) {
	other := joinTopology()
	slices.Reverse(other.Subtopologies)
	other.Subtopologies[1].SourceTopics = []string{}
	if !other.Equal(joinTopology()) {
		t.Error("order or an empty list made topologies differ")
	}
	other.Subtopologies[2].StateChangelogTopics[0].ReplicationFactor = 3
	if other.Equal(joinTopology()) {
		t.Error("a changed replication factor went unnoticed")
	}
}

// For an aggregation after a foreign-key join, Kafka 4.4's coordinator derives 3 partitions and Resolve derives 4.
func TestResolveKeepsCountsDerivedByKafka(t *testing.T) {
	joined := []CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
	topology := Topology{Subtopologies: []Subtopology{
		{ID: "0", SourceTopics: []string{"left"}, RepartitionSourceTopics: []TopicInfo{{Name: "response"}},
			RepartitionSinkTopics: []string{"subscription", "grouped"}, CopartitionGroups: joined},
		{ID: "1", SourceTopics: []string{"right"}, RepartitionSourceTopics: []TopicInfo{{Name: "subscription"}},
			RepartitionSinkTopics: []string{"response"}, CopartitionGroups: joined},
		{ID: "2", RepartitionSourceTopics: []TopicInfo{{Name: "grouped"}}, StateChangelogTopics: []TopicInfo{{Name: "store"}}},
	}}
	for _, c := range []struct{ grouped, store, tasks int32 }{{3, 3, 3}, {4, 4, 4}, {0, 3, 3}, {3, 0, 3}, {0, 0, 4}, {2, 2, 0}, {3, 4, 0}, {4, 3, 0}} {
		existing := map[string]int32{"left": 3, "right": 4, "response": 3, "subscription": 4, "grouped": c.grouped, "store": c.store}
		r, _ := Resolve(topology, func(topic string) int32 { return existing[topic] })
		if sub, _ := r.Find("2"); sub.Tasks != c.tasks {
			t.Errorf("%+v: %d tasks, status %v", c, sub.Tasks, r.Status)
		}
	}
}

// With topology.optimization, a table's source is its changelog, and may have fewer partitions than other inputs.
func TestResolveSourceAsChangelog(t *testing.T) {
	topology := Topology{Subtopologies: []Subtopology{{SourceTopics: []string{"table", "stream"}, StateChangelogTopics: []TopicInfo{{Name: "table"}}}}}
	if r, _ := Resolve(topology, func(topic string) int32 { return map[string]int32{"table": 2, "stream": 4}[topic] }); !r.Ready() {
		t.Fatal(r.Status)
	}
}
