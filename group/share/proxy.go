package share

// ProxyMemberPrefix begins the id of the group member that stands for a topic's HTTP workers. They fetch from every
// partition and cannot leave, so the member takes no partitions away from the others.
const ProxyMemberPrefix = "ringlog-proxy/"
