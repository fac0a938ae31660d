package cluster

import (
	"slices"

	"ringlog/internal/base/features"
)

// reportWait logs why a startup waits, and passes it to Options.Waiting with the result of the last survey.
func (n *Node) reportWait(message string, cause error, attributes ...any) {
	n.warn.Warn(message, append(attributes, "error", cause)...)
	if n.options.Waiting == nil || n.epoch.Load() > 0 {
		return
	}
	wait := features.StartupWait{NodeID: n.id(), Reason: message + ": " + cause.Error(), Others: map[int32]features.Holding{}, Silent: slices.Clone(n.options.Seeds)}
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

func (n *Node) endWait() {
	if n.options.Waiting != nil {
		n.options.Waiting(nil)
	}
}

func (s sighting) holding() features.Holding {
	switch {
	case s.HasQuorum:
		return features.HoldsQuorum
	case s.ClusterID == "":
		return features.HoldsNothing
	case s.NoMetadata:
		return features.HoldsUnreadable
	}
	return features.HoldsMetadata
}
