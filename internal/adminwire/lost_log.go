package adminwire

// LostLog is a log that is missing or corrupt while no other replica leads its partition.
type LostLog struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Replicas  int    `json:"replicas"`
	// Missing says that it has no manifest, and usually no directory.
	Missing bool `json:"missing,omitempty"`
	// IntactBelow is the offset up to which recovery could follow it, or 0.
	IntactBelow int64 `json:"intact_below,omitempty"`
}
