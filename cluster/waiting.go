package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/raftctl"
)

// reportWait logs why a startup waits, and passes it to Options.Waiting with the result of the last survey.
func (n *Node) reportWait(message string, cause error, attributes ...any) {
	n.warn.Warn(message, append(attributes, "error", cause)...)
	if n.options.Waiting == nil || n.epoch.Load() > 0 {
		return
	}
	wait := adminwire.StartupWait{NodeID: n.id(), Reason: message + ": " + cause.Error(), Others: map[int32]adminwire.Holding{}}
	wait.Silent = slices.DeleteFunc(slices.Clone(n.options.Seeds), n.isOwnAddress)
	self := n.identity()
	if seen := n.surveyed.Load(); seen != nil {
		for _, s := range *seen {
			wait.Silent = slices.DeleteFunc(wait.Silent, func(seed string) bool { return seed == s.dialed })
			if foreign := s.ClusterID != "" && self.ClusterID != "" && s.ClusterID != self.ClusterID; !foreign && s.NodeID != self.NodeID {
				wait.Others[s.NodeID] = s.holding()
			}
		}
	}
	n.options.Waiting(&wait)
}

// reportQuorumWait explains why a proposal has failed with cause. The others may have a leader that this node has not
// heard from, because the leader sends over a connection that it dials itself.
func (n *Node) reportQuorumWait(ctx context.Context, cause error) {
	unreachable := n.resurvey(ctx)
	voters, _ := n.image().Voters()
	others := view{n.identity(), n.image(), *n.surveyed.Load()}.members()
	if at := slices.IndexFunc(others, func(s sighting) bool { return s.HasQuorum }); at >= 0 && errors.Is(cause, raftctl.ErrNoLeader) {
		cause = fmt.Errorf("node %d has a quorum, whose leader has not connected to this node at %s yet", others[at].NodeID, n.options.Self.Address)
	}
	n.reportWait("waiting for a majority of the metadata quorum", errors.Join(cause, unreachable), "voters", fmt.Sprint(voters))
}

func (n *Node) endWait() {
	if n.options.Waiting != nil {
		n.options.Waiting(nil)
	}
}

func (s sighting) holding() adminwire.Holding {
	switch {
	case s.HasQuorum:
		return adminwire.HoldsQuorum
	case s.ClusterID == "":
		return adminwire.HoldsNothing
	case s.NoMetadata:
		return adminwire.HoldsUnreadable
	}
	return adminwire.HoldsMetadata
}
