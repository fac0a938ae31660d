package cluster

import (
	"maps"

	"ringlog/cluster/controller"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// startVoterChange works in the background, because its checks wait for other voters and must not delay fencing.
func (n *Node) startVoterChange(term uint64, change meta.ChangeMember, reason string) {
	n.leading.changingVoters.Store(true)
	n.running.Go(func() {
		defer logqueue.FlushOnPanic()
		if n.mayChangeVoters(change) && n.attemptInTerm(term, change) == nil {
			n.log.Info("metadata quorum changed", "node", change.ID, "reason", reason)
		} else {
			pacing.Sleep(n.ctx, retryInterval)
		}
		n.leading.changingVoters.Store(false)
		n.leading.wake.notify()
	})
}

func (n *Node) mayChangeVoters(change meta.ChangeMember) bool {
	voters := voterIncarnations(n.image())
	if err := n.checkTokensVerified(n.ctx); err != nil {
		n.warn.Warn("waiting to change the voters", "node", change.ID, "error", err)
		return false
	}
	image := n.image() // a node may have been fenced or replaced during the checks
	return maps.Equal(voters, voterIncarnations(image)) && controller.IsNextVoterChange(image, change)
}
