package limits

// Table names a bounded table that fills slowly enough for an operator to act. It is a label value, and must not change.
//
// A broker measures each table as a Use. That one list feeds the problems of `ringlog cluster status`, the metrics and
// the log. To add a table, describe it here and measure it in the server's tableUses.
type Table string

// The tables.
const (
	TransactionalIDs   Table = "transactional_ids"
	Groups             Table = "groups"
	Producers          Table = "producer_states"
	PartitionProducers Table = "partition_producer_states"
	ShareSessions      Table = "share_sessions"
	Connections        Table = "connections"
	LagSeries          Table = "lag_series"
	LagOffsets         Table = "lag_offsets"
	LagUncommitted     Table = "lag_uncommitted"
	LagQueues          Table = "lag_queues"
	Replicas           Table = "replicas"
	GroupConfigs       Table = "group_configs"
	QueueStarts        Table = "queue_starts"
	DeadLetterSources  Table = "dead_letter_sources"
	ACLs               Table = "acls"
	Credentials        Table = "credentials"
	Quotas             Table = "quotas"
	DelegationTokens   Table = "delegation_tokens"
	SalvageRecords     Table = "salvage_records"
)

// PartitionProducersMax is the limit of PartitionProducers. The size of a snapshot dictates it.
const PartitionProducersMax = 1 << 20

// Description explains a Table to operators.
type Description struct {
	// Subject is what the table holds, and Effect what happens when it is full.
	Subject, Effect, Remedy string
	// monitoring says that the limit affects no client.
	monitoring bool
}

const (
	rejected      = "new ones are rejected"
	evicted       = "idle ones are evicted, and their retries can be stored twice"
	unmonitored   = "lag alerts miss some groups with members"
	monitorRemedy = "Add brokers to spread the groups, and meanwhile check them with `ringlog lag`."
)

var descriptions = map[Table]Description{
	TransactionalIDs: {Subject: "transactional ids", Effect: rejected,
		Remedy: "Raise ringlog.transactions.max.bytes or lower transactional.id.expiration.ms, and see which application leaves ids behind with `ringlog txn list --all`."},
	Groups: {Subject: "groups and offsets", Effect: "new members and offsets are rejected",
		Remedy: "Raise ringlog.groups.bytes, or delete abandoned groups and queues, which `ringlog group list` shows as empty."},
	Producers: {Subject: "producer states", Effect: evicted,
		Remedy: "Lower producer.id.expiration.ms, add RAM and raise memory, or look for short-lived producers with `ringlog clients`."},
	PartitionProducers: {Subject: "producer states in one partition", Effect: evicted,
		Remedy: "Lower producer.id.expiration.ms, or look for short-lived producers with `ringlog clients`."},
	ShareSessions: {Subject: "share sessions", Effect: rejected,
		Remedy: "Raise group.share.max.share.sessions, or look for surplus workers with `ringlog queue list`."},
	Connections: {Subject: "connections to one listener", Effect: rejected,
		Remedy: "Raise max.connections or that of the listener, or look for a client that leaks connections with `ringlog clients`."},
	LagSeries: {Subject: "lag series", Effect: unmonitored, monitoring: true,
		Remedy: "Raise ringlog.metrics.topics.max, and meanwhile check the groups with `ringlog lag`."},
	LagOffsets:     {Subject: "monitored offsets", Effect: unmonitored, Remedy: monitorRemedy, monitoring: true},
	LagUncommitted: {Subject: "monitored partitions without a commit", Effect: unmonitored, Remedy: monitorRemedy, monitoring: true},
	LagQueues:      {Subject: "monitored queue partitions", Effect: unmonitored, Remedy: monitorRemedy, monitoring: true},

	Replicas:          {Subject: "replicas", Effect: rejected, Remedy: "Delete unused topics, or add brokers and run `ringlog cluster balance`."},
	GroupConfigs:      {Subject: "groups with settings", Effect: rejected, Remedy: "Remove the settings of groups that are gone, as `ringlog config --help` describes."},
	QueueStarts:       {Subject: "queue start positions", Effect: rejected, Remedy: "Find unused queues with `ringlog queue list`, and delete them."},
	DeadLetterSources: {Subject: "sources of dead letters", Effect: rejected, Remedy: "Find unused dead-letter topics with `ringlog topic list`, and delete them."},
	ACLs:              {Subject: "ACLs", Effect: rejected, Remedy: "Find those of deleted topics and users with `ringlog acl list`, and remove them."},
	Credentials:       {Subject: "credentials", Effect: rejected, Remedy: "Find unused ones with `ringlog user list`, and delete them."},
	Quotas:            {Subject: "quotas", Effect: rejected, Remedy: "Find unused ones with `ringlog quota list`, and remove them."},
	DelegationTokens:  {Subject: "delegation tokens", Effect: rejected, Remedy: "Find unused ones with `ringlog token list`, and expire them."},
	SalvageRecords:    {Subject: "salvage records", Effect: rejected, Remedy: "Replay or drop the entries that `ringlog salvage list` shows."},
}

// Describe also covers a table that only a newer release knows.
func (t Table) Describe() Description {
	if d, known := descriptions[t]; known {
		return d
	}
	return Description{Subject: string(t), Effect: "requests may fail", Remedy: "Run `ringlog cluster status` of the broker's release for the remedy."}
}

// Use is how full a table is, in bytes or entries.
type Use struct {
	Table Table `json:"table"`
	Used  int64 `json:"used"`
	Max   int64 `json:"max"`
	// Takeover is about what the table gains when another broker stops.
	Takeover int64 `json:"takeover,omitempty"`
}

// Level says whether a Use needs an operator.
type Level uint8

// The levels, by urgency.
const (
	Normal Level = iota
	Near
	// Unmonitored is for a table of the lag monitor that lacks room for groups with members.
	Unmonitored
	Reached
)

const nearPercent = 80

// Percent returns the share in use, rounded down. It can exceed 100.
func (u Use) Percent() int64 { return 100 * u.Used / max(u.Max, 1) }

// PercentAfterTakeover is Percent after another broker has stopped.
func (u Use) PercentAfterTakeover() int64 { return 100 * (u.Used + u.Takeover) / max(u.Max, 1) }

// Level judges u.
func (u Use) Level() Level {
	switch monitoring := u.Table.Describe().monitoring; {
	case monitoring && u.Used > u.Max:
		return Unmonitored
	case monitoring:
		return Normal
	case u.Used >= u.Max:
		return Reached
	case u.PercentAfterTakeover() >= nearPercent:
		return Near
	}
	return Normal
}
