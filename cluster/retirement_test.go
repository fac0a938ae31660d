package cluster

import (
	"errors"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestOnlyARemovedAndEvacuatedNodeCanBeDeleted(t *testing.T) {
	quorumWith := func(id int32) *meta.Image {
		image := meta.NewImage()
		for i, command := range []meta.Command{meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: id, PeerAddress: "a"}} {
			var err error
			if image, _, _, err = meta.Apply(image, uint64(i+1), command); err != nil {
				t.Fatal(err)
			}
		}
		return image
	}
	empty, full := &Services{Evacuated: func() bool { return true }}, &Services{Evacuated: func() bool { return false }}
	for name, c := range map[string]struct {
		quorum   *meta.Image
		services *Services
	}{
		"removed":        {quorumWith(2), empty},
		"replaced":       {quorumWith(1), empty},
		"unknown quorum": {nil, empty},
		"has logs":       {quorumWith(2), full},
		"starting":       {quorumWith(2), nil},
	} {
		err := retirement(1, c.quorum, c.services)
		if !errors.Is(err, ErrRetired) || strings.Contains(err.Error(), "can be deleted") != (name == "removed") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
