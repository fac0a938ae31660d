package cluster

import (
	"context"
	"fmt"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

func TestClusterIsFoundedAtTheLowestLevelOfItsSeeds(t *testing.T) {
	r := newLevelRig(t)
	r.options.Seeds, r.options.Founding.Named = []string{"a:1", "b:1", "c:1"}, true
	for want, others := range map[meta.FeatureLevel][]int16{5: {5, 6}, 6: {6, 7}, 7: {7, 8}} {
		seen := []sighting{{Identity: r.identity(), dialed: r.identity().Address}}
		for i, level := range others {
			address := fmt.Sprintf("seed%d:1", i)
			seen = append(seen, sighting{Identity: peer.Identity{NodeID: int32(i + 2), Address: address, Level: level}, dialed: address})
		}
		if err := r.mayFound(t.Context(), seen, new(candidacy)); err != nil || r.FoundingLevel() != want {
			t.Errorf("with seeds of levels %v: level %d, want %d: %v", others, r.FoundingLevel(), want, err)
		}
	}
}

func TestMemberOfLevel5BlocksLevel6Only(t *testing.T) {
	r := newLevelRig(t)
	r.expect(t, "node 2 runs an older version (feature level 5)", func(ctx context.Context) error { return r.Finalize(ctx, 6, false) })
	if r.expect(t, "", func(ctx context.Context) error { return r.Finalize(ctx, 5, false) }); r.image().Level() != 5 {
		t.Errorf("level %d, want 5", r.image().Level())
	}
}
