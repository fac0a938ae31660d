package meta

// Values of replica.selector.class, under Kafka's names.
const (
	rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	noSelector        = "none"
)

var brokerReplicationConfigs = []*ConfigKey{
	{Name: "replica.lag.time.max.ms", Type: ConfigLong, Default: "10000", check: between(100, 1<<31-1), Dynamic: true,
		Documentation: "How long a follower may lag before its leader removes it from the ISR, in milliseconds."},
	{Name: "replica.selector.class", Type: ConfigString, Default: rackAwareSelector, check: oneOf(rackAwareSelector, noSelector),
		Documentation: "By default a consumer that sets client.rack reads from an in-sync replica in that rack. With none it reads from the leader."},
	{Name: "leader.replication.throttled.rate", Type: ConfigLong, Default: "9223372036854775807", check: atLeast(1), Dynamic: true,
		Documentation: "Bytes per second that this broker sends to throttled replicas outside the ISR."},
	{Name: "follower.replication.throttled.rate", Type: ConfigLong, Default: "9223372036854775807", check: atLeast(1), Dynamic: true,
		Documentation: "Bytes per second that this broker receives for throttled replicas outside the ISR."},
}
