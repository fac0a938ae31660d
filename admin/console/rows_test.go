package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/mirror"
	"ringlog/group/lag"
)

func sees(names ...string) func(string) bool {
	return func(name string) bool { return slices.Contains(names, name) }
}

func TestGroupWithUnobservedPartitionsIsFlagged(t *testing.T) {
	monitor := lag.NewMonitor()
	for _, c := range []struct {
		unobserved int
		want       string
	}{{2, "lag incomplete"}, {0, "consuming"}} {
		monitor.Step(time.Now(), &lag.GroupLook{Group: "billing", Activity: lag.Activity{Members: 1}, Topics: []lag.TopicLook{{Topic: "orders", Unobserved: c.unobserved}}})
		if row := newGroupRow(&monitor.Snapshot().Groups[0], sees("orders")); row.Status.Text != c.want || row.Unobserved != c.unobserved {
			t.Errorf("%+v, want %+v", row, c)
		}
	}
}

func TestQueueErrorKeepsItsDeadLetterTopicHidden(t *testing.T) {
	q := &broker.Queue{DeadLetterTopic: "dlq.secret"}
	q.Partitions = slices.Grow(q.Partitions, 1)[:1]
	q.Partitions[0].Topic, q.Partitions[0].DeadLetterError = "orders", "create dlq.secret"
	for _, visible := range [][]string{{"orders"}, {"orders", "dlq.secret"}} {
		row, partitions := newQueueRow(q, sees(visible...))
		if row.Error == "" || strings.Contains(fmt.Sprint(row.Error, partitions), "secret") != (len(visible) == 2) {
			t.Errorf("with %v: %+v %+v", visible, row, partitions)
		}
	}
}

func TestMirrorTextsKeepNamesHidden(t *testing.T) {
	for _, all := range []bool{false, true} {
		m := mirror.Status{Summary: mirror.Summary{Detail: "secret-0: denied"}, Notes: []string{"group secret is active"}, Topics: []mirror.TopicStatus{{Name: "orders"}, {Name: "secret"}}}
		hideNames(&m, func(name string) bool { return all || name == "orders" }, all)
		if shown := strings.Count(fmt.Sprint(m), "secret"); shown != 3*oneIf(all) || m.Topics[0].Name != "orders" {
			t.Errorf("all=%v: %+v", all, m)
		}
	}
}
