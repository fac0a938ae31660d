package httpguard

// ClusterHeader has the cluster id in each response of an admin port. A client reads it before it sends its login.
const ClusterHeader = "Ringlog-Cluster"
