package broker

import (
	"fmt"
	"testing"

	"ringlog/meta"
)

func TestAbsentNomineesDoNotBlockARemoval(t *testing.T) {
	for want, running := range map[string][]int32{
		"[0] [1]":     {0},
		"[0 3] [1]":   {0, 3},
		"[0 3 4] [1]": {0, 3, 4, 5},
		"[0 1 3] []":  {0, 1, 3, 4},
	} {
		image := meta.NewImage()
		apply := func(command meta.Command) {
			var err error
			if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
				t.Fatalf("running %v: %+v: %v", running, command, err)
			}
		}
		apply(meta.FormatCluster{ClusterID: "c"})
		for id := range int32(6) {
			apply(meta.JoinCluster{ID: id, PeerAddress: "a", Voters: 3})
		}
		for _, id := range running {
			apply(meta.StartBroker{ID: id})
			apply(meta.UnfenceBroker{ID: id, Epoch: int64(image.Index)})
		}
		voter, _ := image.Member(0)
		if _, withdrawn := nomineesAfter(image, voter); len(withdrawn) > 0 {
			t.Errorf("running %v: a voter's removal also withdraws %v", running, withdrawn)
		}
		leaving, _ := image.Member(2)
		ids, withdrawn := nomineesAfter(image, leaving)
		if got := fmt.Sprint(ids, withdrawn); got != want {
			t.Errorf("running %v: nominated and withdrawn are %s, want %s", running, got, want)
		}
		apply(meta.NominateVoters{IDs: ids})
	}
}
