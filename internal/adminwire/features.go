// Package adminwire names what brokers and admin tools exchange about versions, disputes and disks over the Kafka protocol.
package adminwire

// Level is the name of the cluster's feature level among Kafka's features (KIP-584).
const Level = "ringlog.version"

// Dispute names committed offsets that a follower holds and its leader lacks.
type Dispute struct {
	Broker int32 `json:"broker"`
	From   int64 `json:"from"`
	To     int64 `json:"to"` // inclusive
}

// Backlog is the metadata that a broker has received and not carried out.
type Backlog struct {
	// Logs is how many logs it has yet to create.
	Logs int `json:"logs"`
	// Seconds is for how long it has been opening the logs of one change.
	Seconds int `json:"seconds"`
}

// Upgrade is the upgrade type of an UpdateFeatures request that raises a level (KIP-778).
const Upgrade = 1
