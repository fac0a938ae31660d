package killtest

import (
	"testing"

	"ringlog/admin/drill/history"
)

// topicScene knows a topic that is there with one record of two, one that was
// deleted, one that was asked for and one that was asked to go.
func topicScene() (*Topics, map[string]int64) {
	topics := newTopics()
	for _, name := range []string{"kept", "deleted", "going"} {
		topics.askCreate(name)
		topics.Created(name)
	}
	topics.Send("kept")
	topics.Acknowledge("kept")
	topics.Send("kept")
	topics.Send("deleted")
	topics.askDelete("deleted")
	topics.Deleted("deleted")
	topics.askDelete("going")
	topics.askCreate("coming")
	return topics, map[string]int64{"kept": 1}
}

func TestHonestTopicsPass(t *testing.T) {
	for _, both := range []map[string]int64{{"kept": 1}, {"kept": 2, "going": 0, "coming": 0}} {
		topics, _ := topicScene()
		if anomalies := topics.Check(both).Examples; len(anomalies) > 0 {
			t.Errorf("%v: %v", both, anomalies)
		}
		// What was found once is known from then on: one of the two is wrong now.
		if anomalies := topics.Check(map[string]int64{"kept": 2, "coming": 0}).Examples; len(anomalies) != 1 {
			t.Errorf("%v, and then coming without going: %v", both, anomalies)
		}
	}
}

func TestEveryFaultOfTopicsIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		want  history.Anomaly
		plant func(found map[string]int64)
	}{
		"gone":      {history.Lost, func(found map[string]int64) { delete(found, "kept") }},
		"too short": {history.Lost, func(found map[string]int64) { found["kept"] = 0 }},
		"too long":  {history.Corrupt, func(found map[string]int64) { found["kept"] = 3 }},
		"back":      {history.Resurrected, func(found map[string]int64) { found["deleted"] = 0 }},
	} {
		topics, found := topicScene()
		c.plant(found)
		if got := topics.Check(found); got.Anomalies[c.want] == 0 {
			t.Errorf("%s: got %v, want %s", name, got.Examples, c.want)
		}
	}
}
