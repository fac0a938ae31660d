package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/lag"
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
