package broker

import (
	"strings"
	"testing"
)

func TestUncleanElectionPicksTheMostCompleteLog(t *testing.T) {
	for name, c := range map[string]struct{ winner, loser survivor }{
		"records over an empty replacement that starts later": {survivor{Epoch: 1, End: 100}, survivor{Epoch: 3, Committed: 500, End: 500, Empty: true}},
		"committed records over a higher epoch":               {survivor{Epoch: 1, Committed: 200, End: 200}, survivor{Epoch: 900, Committed: 100, End: 101}},
		"a higher epoch over an uncommitted tail":             {survivor{Epoch: 2, Committed: 100, End: 101}, survivor{Epoch: 1, Committed: 100, End: 200}},
		"the more readable copy":                              {survivor{End: 100}, survivor{End: 100, Unreadable: 10}},
	} {
		c.winner.Broker, c.winner.HasLog, c.loser.HasLog = 1, true, true
		unusable := survivor{Broker: 3, End: 900, Unusable: []int32{3}}
		for _, all := range [][]survivor{{unusable, c.winner, c.loser}, {c.loser, c.winner, unusable}} {
			if best := bestSurvivors(all)[PartitionName{}]; best.Broker != 1 || !strings.Contains(best.loss(), "brokers [3] cannot be opened") {
				t.Errorf("%s: %s", name, best.loss())
			}
		}
	}
}
