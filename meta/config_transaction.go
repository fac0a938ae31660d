package meta

// TransactionsTopic is the internal topic of the transaction coordinators.
const TransactionsTopic = "__transaction_state"

var transactionConfigs = []*ConfigKey{
	{Name: "transaction.state.log.num.partitions", Type: ConfigInt, Default: "50", check: between(1, PartitionsPerRequestMax),
		Documentation: "Partitions of the transaction state topic. It applies when the topic is created."},
	{Name: "transaction.state.log.replication.factor", Type: ConfigShort, Default: "3", check: between(1, ReplicationFactorMax),
		Documentation: "Replication factor of the transaction state topic, capped at the number of brokers."},
	{Name: "transaction.state.log.min.isr", Type: ConfigInt, NoDefault: true, check: atLeast(1),
		Documentation: "The min.insync.replicas of the transaction state topic, also of an existing one. If unset, the topic follows the brokers' min.insync.replicas."},
	{Name: "transaction.state.log.segment.bytes", Type: ConfigInt, Default: "104857600", check: atLeast(1),
		Documentation: "Segment size of the transaction state topic. Smaller segments are compacted sooner and load faster."},
	{Name: "transaction.max.timeout.ms", Type: ConfigInt, Default: "900000", check: atLeast(1),
		Documentation: "Largest transaction timeout that a producer may request."},
	{Name: "transactional.id.expiration.ms", Type: ConfigInt, Default: "604800000", check: atLeast(1),
		Documentation: "How long a transactional id without an open transaction is remembered."},
	{Name: "ringlog.transactions.max.bytes", Type: ConfigLong, Default: "268435456", check: atLeast(1),
		Documentation: "Memory for the transactional ids that this broker coordinates, about 128 bytes plus the length of each. The default is lower, down to 128 MiB, with less than 1 GiB of RAM outside the memory setting. The broker warns at 80%. At the limit, new ids are rejected."},
}
