package meta

// Values of replica.selector.class, under Kafka's names.
const (
	rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	noSelector        = "none"
)

var brokerReplicationConfigs = []*ConfigKey{
	{Name: "replica.lag.time.max.ms", Type: ConfigLong, Default: "10000", check: between(100, 1<<31-1), Dynamic: true,
		Documentation: "How long a follower may lag before its leader removes it from the ISR, in milliseconds."},
	{Name: "ringlog.replica.stall.ms", Type: ConfigLong, Default: "300", check: between(0, 1<<31-1),
		Documentation: "How long acks=all records may wait only for a follower that makes no progress before its leader removes it from the ISR, in milliseconds. " +
			"At least two replicas and min.insync.replicas remain. " +
			"A leader or follower that keeps taking this long while the others are much faster also leaves the ISR, if that can spare it. " +
			"An ISR that spans racks keeps two of them. A leader waits up to five minutes if an in-sync follower has recently given up a leadership. " +
			"0 turns this off, and is the default if replica.lag.time.max.ms is set."},
	{Name: "replica.selector.class", Type: ConfigString, Default: rackAwareSelector, check: oneOf(rackAwareSelector, noSelector),
		Documentation: "By default a consumer that sets client.rack reads from an in-sync replica in that rack. With none it reads from the leader."},
	{Name: "leader.replication.throttled.rate", Type: ConfigLong, Default: "9223372036854775807", check: atLeast(1), Dynamic: true,
		Documentation: "Bytes per second that this broker sends to throttled replicas outside the ISR."},
	{Name: "follower.replication.throttled.rate", Type: ConfigLong, Default: "9223372036854775807", check: atLeast(1), Dynamic: true,
		Documentation: "Bytes per second that this broker receives for throttled replicas outside the ISR."},
}
