package tier

// Status describes a tiered partition, as its leader sees it. Ends are exclusive.
type Status struct {
	Topic          string `json:"topic"`
	Partition      int32  `json:"partition"`
	Leader         int32  `json:"leader"`
	RemoteStart    int64  `json:"remote_start_offset"`
	RemoteEnd      int64  `json:"remote_end_offset"`
	RemoteSegments int64  `json:"remote_segments"`
	RemoteBytes    int64  `json:"remote_bytes"`
	// The local figures are -1 if the leader does not respond.
	LocalStart   int64  `json:"local_start_offset"`
	LocalBytes   int64  `json:"local_bytes"`
	BacklogBytes int64  `json:"backlog_bytes"`
	Error        string `json:"error,omitempty"`
	// StoreMismatch names the replicas whose store is not the cluster's, and why.
	StoreMismatch []string `json:"store_mismatch,omitempty"`
}

// StatusPage is a page of /v1/tier.
type StatusPage struct {
	Partitions []Status `json:"partitions"`
	Next       string   `json:"next,omitempty"`
	// StoreMismatch says why the store of the responding broker is not the cluster's, if that has never used one.
	StoreMismatch string `json:"store_mismatch,omitempty"`
}
