package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// splitCheckInterval is the pause between the probes of watchSplit.
const splitCheckInterval = 2 * time.Second

// watchSplit looks for the other side of a split. The links find it only at the recorded address of a voter, and a
// recovery erases the addresses.
func (n *Node) watchSplit() {
	for pacing.Sleep(n.ctx, splitCheckInterval) == nil {
		n.findSplit(n.ctx)
	}
}

func (n *Node) findSplit(ctx context.Context) {
	if meta.IsCopyGeneration(n.identity().Generation) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for _, address := range vacantAddresses(n.image(), n.options.Seeds, n.options.Self.Address) {
		probes.Go(func() {
			if other, err := n.transport.Observe(ctx, address, channelProbe); err == nil {
				n.noteObserved(other)
			}
		})
	}
	probes.Wait()
}

// vacantAddresses returns the seeds and recorded addresses that no running member has.
func vacantAddresses(image *meta.Image, seeds []string, own string) []string {
	addresses, taken := slices.Clone(seeds), map[string]bool{"": true, own: true}
	for _, m := range image.Members() {
		addresses, taken[m.PeerAddress] = append(addresses, m.PeerAddress), taken[m.PeerAddress] || image.Alive(m.ID)
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return taken[address] })
}

// noteObserved runs on both ends of a probe. A rehearsal is meant to run beside its original.
func (n *Node) noteObserved(other peer.Identity) {
	if self := n.greeting(); splits(self, other) && !meta.IsCopyGeneration(self.Generation) && !meta.IsCopyGeneration(other.Generation) {
		n.noteSplit(other)
	}
}
