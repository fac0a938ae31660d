package server

import (
	"os"
	"path/filepath"

	"ringlog/server/internal/nodedir"
)

// Objects in tiered storage are named after the cluster id, so a node whose logs get another id no longer sees what it
// uploaded. It leaves a marker file, and status fails until the operator has exported those records and deleted the marker.

func markNewID(dir, clusterID string) error {
	return nodedir.ReplaceFile(dir, nodedir.NewIDPrefix+clusterID, "")
}

// findNewIDMarker returns the path of the marker for a cluster id, or "".
func findNewIDMarker(dir, clusterID string) string {
	path := filepath.Join(absolute(dir), nodedir.NewIDPrefix+clusterID)
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// saveClusterID writes the identity of a node without metadata that has found its cluster.
func (s *Server) saveClusterID() error {
	dir, former, id := s.config.DataDir, s.found.keptFrom, s.identity.clusterID
	// disk identify draws an id that only stands in for the lost one, until the operator configures that.
	restored := s.config.Cluster.ID != "" && findNewIDMarker(dir, former) != ""
	if former != "" && former != id && !restored && s.config.value("ringlog.remote.url") != "" {
		if err := markNewID(dir, id); err != nil {
			return err
		}
		s.config.Logger.Warn("the kept logs get another cluster id", "former", former, "cluster", id)
	}
	return s.identity.write(dir)
}
