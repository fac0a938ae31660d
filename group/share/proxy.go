package share

// ProxyMemberPrefix begins the id of the group member that stands for a topic's workers at one frontend. They
// fetch from every partition and cannot leave, so the member takes no partitions away from the others.
const ProxyMemberPrefix = "ringlog-proxy/"

// WorkerMemberPrefix begins the ids of native workers. They too fetch from every partition, whatever they are assigned.
const WorkerMemberPrefix = "ringlog-worker/"
