package adminwire

// RemoteCause says why records in tiered storage cannot be read.
type RemoteCause string

// The causes.
const (
	RemoteUnavailable RemoteCause = "unavailable" // requests fail
	RemoteOutdated    RemoteCause = "outdated"    // the store has a later state than the metadata
	RemoteMissing     RemoteCause = "missing"
	RemoteCorrupt     RemoteCause = "corrupt"
	RemoteGap         RemoteCause = "gap" // the local log starts after the remote one ends
)

// RemoteFault is the first range of a partition that has stayed unreadable in tiered storage. To is exclusive.
type RemoteFault struct {
	Topic     string      `json:"topic"`
	Partition int32       `json:"partition"`
	From      int64       `json:"from"`
	To        int64       `json:"to"`
	Cause     RemoteCause `json:"cause"`
	// Detail is the object's key, or the store's error.
	Detail string `json:"detail,omitempty"`
}
