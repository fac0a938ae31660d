package cluster

import (
	"slices"
	"testing"

	"ringlog/meta"
)

func applied(t *testing.T, image *meta.Image, commands ...meta.Command) *meta.Image {
	t.Helper()
	for _, command := range commands {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	return image
}

// copiedNode returns node 1 of a copy, whose peers list only new addresses. It dials nothing.
func copiedNode(stored *meta.Image) *Node {
	self := see(1, "moved").Identity
	n := &Node{options: Options{Self: self, Stored: stored, Seeds: []string{"new1", "new2", "new3"}}}
	n.self.Store(&self)
	return n
}

func TestCopyDoesNotDialASurvivingOriginal(t *testing.T) {
	move := func(id int32) meta.Command {
		return meta.JoinCluster{ID: id, DirectoryID: member(id).DirectoryID, PeerAddress: see(id, "moved").Address}
	}
	backup := applied(t, threeVoters(t), meta.StartBroker{ID: 3, DirectoryID: member(3).DirectoryID})
	original, _ := backup.Member(3)
	broker, _ := backup.Broker(3)
	fence := meta.FenceBroker{ID: 3, Epoch: broker.Epoch}

	t.Run("another copy records its address first", func(t *testing.T) {
		n, image := copiedNode(backup), applied(t, backup, move(2))
		n.links = make(map[int32]*link, meta.MembersMax)
		for id := range int32(meta.MembersMax) { // at the limit, learn starts no link
			n.links[id] = nil
		}
		if n.learnFromSeeds(view{n.identity(), image, []sighting{see(2, "moved")}}); n.mayDial(image, original) {
			t.Error("the other copy vouched for the original")
		}
		if n.learnFromSeeds(view{n.identity(), image, []sighting{see(2, "")}}); !n.mayDial(image, original) {
			t.Error("a listed node at its old address did not vouch")
		}
	})
	t.Run("the fencing is stored but not known to be committed", func(t *testing.T) {
		image := applied(t, backup, move(1), move(2))
		if copiedNode(applied(t, image, fence)).mayDial(image, original) {
			t.Error("the original may be dialed")
		}
		if !copiedNode(image).mayDial(image, original) {
			t.Error("a live member may not be dialed")
		}
	})
	t.Run("comparing logs and rejoining", func(t *testing.T) {
		if got := copiedNode(applied(t, backup, fence, move(1), move(2))).knownAddresses(); !slices.Equal(got, []string{"new2", "new3"}) {
			t.Errorf("the copy would contact %v", got)
		}
	})
}
