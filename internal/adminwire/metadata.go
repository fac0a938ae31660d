package adminwire

// MetadataConflict describes a node that stays out of its cluster because it has metadata changes that the quorum
// lacks. Nodes exchange it as JSON between releases.
type MetadataConflict struct {
	NodeID int32 `json:"node_id"`
	// Directory holds the node's metadata.
	Directory string `json:"directory"`
	// Revision and Index say how far the node's metadata reaches.
	Revision uint64 `json:"revision"`
	Index    uint64 `json:"index"`
	// Summary counts the differences by kind.
	Summary string `json:"summary"`
	// Replaced says that the node has not waited: it could not tell which side was newer, took the quorum's metadata and
	// kept a copy of its own. Summary is empty once the operator has acknowledged that.
	Replaced bool `json:"replaced,omitempty"`
	// Minor says that neither access nor retention differs.
	Minor bool `json:"minor,omitempty"`
	// Discarded says that the operator has given the changes up, but the node could not rejoin and has exited.
	Discarded bool `json:"discarded,omitempty"`
}

// Stranger is a node of another cluster whose metadata has a voter with the id and address of a node of this one.
type Stranger struct {
	NodeID    int32  `json:"node_id"`
	Address   string `json:"address"`
	ClusterID string `json:"cluster_id"`
	Voter     int32  `json:"voter"`
	// Split says that the node serves another generation of this cluster, with a quorum of its own.
	Split bool `json:"split,omitempty"`
}
