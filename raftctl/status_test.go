package raftctl

import (
	"slices"
	"testing"

	"ringlog/meta"
)

// A subscriber can see an image before the loop has published the status that belongs to it.
func TestStatusHasTheVotersOfThePublishedImage(t *testing.T) {
	image := meta.NewImage()
	for _, command := range []meta.Command{meta.FormatCluster{ClusterID: "AAAAAAAAAAAAAAAAAAAAAg"}, meta.JoinCluster{ID: 1, PeerAddress: "peer:1", Voters: 3}} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	var c Controller
	c.status.Store(&Status{Applied: image.Index - 1, Voters: []int32{1, 2}})
	if c.publish(image); !slices.Equal(c.Status().Voters, []int32{1}) {
		t.Errorf("the voters are %v", c.Status().Voters)
	}
}
