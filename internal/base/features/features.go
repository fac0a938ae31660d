// Package features names what brokers and admin tools exchange about versions over the Kafka protocol.
package features

// Level is the name of the cluster's feature level among Kafka's features (KIP-584).
const Level = "ringlog.version"

// VersionTag is a tagged field of DescribeCluster. If the request has it, the response's holds the release of the
// responding broker. The number is far above those that Kafka assigns.
const VersionTag = 0x524c
