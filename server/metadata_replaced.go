package server

import (
	"fmt"
	"slices"

	"ringlog/internal/cluster/metadiff"
	"ringlog/meta"
)

// loggedDifferencesMax bounds the differences that one startup logs.
const loggedDifferencesMax = 100

// noteReplacedMetadata logs what catching up has removed from the stored metadata, where ordinary operation and a restored
// quorum look alike. It runs once the metadata is current.
func (s *Server) noteReplacedMetadata() {
	stored, committed, current := s.stored, s.storedCommitted, s.controller.Image()
	if s.storedCommitted = nil; stored == nil || !stored.Clustered() || s.rejoining {
		return
	}
	if s.unverified = !stored.HasRevisions() && s.controller.Status().FirstIndex > stored.Index+1; s.unverified {
		s.logDifferences("metadata changed while this node was away; if the quorum was restored meanwhile, the earlier state may be the newer one",
			slices.DeleteFunc(metadiff.Compare(stored, current), func(d MetadataDifference) bool { return !d.MayBeLoss() }))
		return
	}
	s.logDifferences("the quorum lacks a metadata change that was in flight when this node stopped; if the quorum was restored, it may have been acknowledged",
		droppedInFlight(stored, committed, current))
}

// droppedInFlight returns what the uncommitted end of a node's log changed, unless the current metadata has it.
func droppedInFlight(stored, committed, current *meta.Image) []MetadataDifference {
	if stored.Revision() == committed.Revision() || !current.LacksChangesOf(stored) {
		return nil
	}
	return metadiff.Compare(stored, committed)
}

func (s *Server) logDifferences(event string, differences []MetadataDifference) {
	if len(differences) == 0 {
		return
	}
	var items []string
	for _, d := range differences[:min(len(differences), loggedDifferencesMax)] {
		items = append(items, fmt.Sprintf("%s %s: node [%s], quorum [%s]", d.Kind, d.Name, d.Node, d.Quorum))
	}
	s.config.Logger.Warn(event, "differences", metadiff.Summarize(differences), "items", items)
}
