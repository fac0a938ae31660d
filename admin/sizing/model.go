package sizing

// definition is one figure. Its formula may use inputs and earlier figures.
type definition struct {
	section section
	name    string
	label   string
	unit    Unit
	formula string
}

type section int

// Sections are reported in this order.
const (
	fleet section = iota
	storage
	network
	zones
	cache
	partitioning
	recovery
	duplicates
	loss
	tiering
	cost
	alternatives
	writes
)

var sectionTitles = [...]string{"Brokers", "Storage", "Network at peak", "Cross-zone traffic at peak", "Cache",
	"Partitions and consumers", "Recovery", "Duplicates", "Loss per acks setting", "Tiered variant", "Cost", "Alternatives", "Batches and disk writes"}

// resources are the limits on the broker count, each with the figure that
// holds the count it needs. The first of equals binds.
var resources = []struct{ name, figure string }{
	{"network", "for_network"}, {"storage", "for_storage"}, {"disk throughput", "for_disk"}, {"CPU", "for_cpu"}, {"serial stage", "for_serial"},
	{"disk operations", "for_iops"},
}

var model = []definition{
	// Without an input that describes the batches, batch_limit and the figures that follow from it are unknown.
	{writes, "batch_limit", "Largest batch", Bytes, "when(batch_bytes, batch_bytes, when(producers + in_flight_bytes + when(disk_write_bytes, 0, disk_iops), 16384, 0))"},
	{writes, "full_records", "Records in a full batch", Number, "when(batch_limit, max(1, batch_limit / (record_bytes / compression + record_overhead)), 0)"},
	{writes, "batch_records", "Records per batch at peak", Number, "when(producers, min(full_records, 1 + rate * peak * linger / producers / max(1, partitions)), full_records)"},
	// A batch has a header of 61 bytes, and a record about 9 bytes of framing.
	{storage, "log_record", "Record in the log", Bytes, "record_bytes / compression + max(record_overhead, when(batch_records, 9 + 61 / batch_records, 0))"},
	{storage, "ingest", "Average ingest", ByteRate, "rate * log_record"},
	{storage, "per_day", "Per day, one copy", Bytes, "ingest * 86400"},
	{storage, "retained", "Retained, one copy", Bytes, "ingest * retention"},
	{tiering, "tiered_local", "Local, all replicas", Bytes, "ingest * min(local_retention, retention) * replicas"},
	{tiering, "tiered_remote", "Object storage", Bytes, "retained"},
	{storage, "stored", "On brokers, all replicas", Bytes, "when(tiered, tiered_local, retained * replicas)"},

	{network, "peak_rate", "Records", PerSecond, "rate * peak"},
	{network, "produce_in", "In: producers", ByteRate, "ingest * peak"},
	{network, "produce_bits", "In: producers, in bits", BitRate, "produce_in * 8"},
	{network, "replication", "In and out, each: replication", ByteRate, "produce_in * (replicas - 1)"},
	{network, "consume_out", "Out: consumers", ByteRate, "produce_in * groups"},
	{network, "upload_out", "Out: object storage", ByteRate, "tiered * peak_uploads * ingest"},
	{network, "ingress", "In: total", ByteRate, "produce_in + replication"},
	{network, "egress", "Out: total", ByteRate, "replication + consume_out + upload_out"},
	{network, "link_load", "Load against the link budget", ByteRate, "when(full_duplex, max(ingress, egress), ingress + egress)"},
	{network, "link", "Payload capacity of a link", ByteRate, "nic / 8 * nic_efficiency"},
	{network, "link_usable", "Planned use of a link", ByteRate, "link * utilization"},
	{writes, "batch", "Batch at peak", Bytes, "batch_records * log_record"},
	{writes, "commit_bytes", "Pending per partition and commit", Bytes, "when(batch, max(batch, when(partitions, produce_in / partitions * disk_latency, 0)), 0)"},
	{writes, "amplification", "Disk bytes per log byte", Number, "max(write_amplification, amplify(commit_bytes))"},
	{storage, "disk_writes", "Disk writes at peak", ByteRate, "ingress * amplification"},
	{storage, "disk_load", "The same, with what reads displace", ByteRate, "disk_writes + consume_out * read_interference"},
	{storage, "disk_usable", "Usable per broker", Bytes, "disks * disk_size * disk_fill"},

	{fleet, "busy_cores", "Busy cores at peak", Number, "(produce_in * cpu_produce + replication * cpu_replicate + consume_out * cpu_consume) / 1e9"},
	{fleet, "for_network", "Needed for network, with headroom", Number, "link_load / link_usable * (1 + headroom)"},
	{fleet, "for_disk", "Needed for disk writes, with headroom", Number, "disk_load / (disks * disk_throughput * utilization) * (1 + headroom)"},
	{fleet, "for_cpu", "Needed for CPU, with headroom", Number, "busy_cores / (cores * utilization) * (1 + headroom)"},
	{fleet, "for_serial", "Needed for serial work, with headroom", Number, "ingress * cpu_serial / 1e9 / utilization * (1 + headroom)"},
	{fleet, "for_storage", "Needed for storage", Number, "when(disk_usable, stored / disk_usable, 0)"},
	// The broker count depends on this figure, so it uses the count that the other resources need. More brokers have fewer logs each.
	{writes, "broker_logs", "Logs that share a broker's journals", Number, "when(batch, max(1, partitions * replicas / when(broker_count, broker_count, ceil(max(for_network, for_disk, for_cpu, for_serial, for_storage, replicas)))), 0)"},
	{writes, "journal", "Journals of a broker", Bytes, "min(memory / 8, ceil(cores / 4) * 512 * 1024 * 1024)"},
	{writes, "back_bytes", "Write-back from the journal, per write", Bytes, "when(batch, max(batch, writeback(journal, broker_logs, produce_in / max(1, partitions))), 0)"},
	{writes, "disk_operations", "Disk operations at peak", PerSecond, "max(when(disk_write_bytes, disk_writes / disk_write_bytes, 0), ingress * operations(commit_bytes, back_bytes))"},
	{fleet, "for_iops", "Needed for disk operations, with headroom", Number, "when(disk_iops, disk_operations / (disks * disk_iops * utilization) * (1 + headroom), 0)"},
	{fleet, "minimum", "Minimum, without headroom", Count, "ceil(max(max(for_network, for_disk, for_cpu, for_serial, for_iops) / (1 + headroom), for_storage, replicas))"},
	{fleet, "recommended", "Recommended", Count, "roundup(max(for_network, for_disk, for_cpu, for_serial, for_iops, for_storage, replicas), zones)"},
	{fleet, "brokers", "Used for the figures below", Count, "when(broker_count, broker_count, recommended)"},
	{fleet, "per_zone", "Per zone", Number, "brokers / zones"},
	{fleet, "link_use", "Link use at peak", Fraction, "link_load / brokers / link"},
	{fleet, "disk_use", "Disk throughput use at peak", Fraction, "disk_load / brokers / (disks * disk_throughput)"},
	{fleet, "iops_use", "Disk operations use at peak", Fraction, "when(disk_iops, disk_operations / brokers / (disks * disk_iops), 0)"},
	{fleet, "cpu_use", "CPU use at peak", Fraction, "busy_cores / brokers / cores"},
	{fleet, "serial_use", "Serial stage's use of one core at peak", Fraction, "ingress * cpu_serial / 1e9 / brokers"},
	{fleet, "max_rate", "Records at saturation", PerSecond, "peak_rate / max(link_use, disk_use, iops_use, cpu_use, serial_use)"},

	// In overload the batches are full. The engine writes all that is in flight as one group.
	{writes, "overload_flight", "Overload: in flight per partition", Bytes, "when(in_flight_bytes, in_flight_bytes / max(1, partitions), producers * 5 * min(batch_limit, max(batch_limit, 1024 * 1024) * brokers / max(1, partitions)))"},
	{writes, "overload_commit", "Overload: pending per partition and commit", Bytes, "when(overload_flight, max(full_records * log_record, overload_flight), 0)"},
	{writes, "overload_ingest", "Overload: ingest that the disks allow", ByteRate, "when(overload_commit, brokers * disks / replicas * saturated(overload_commit, journal / max(1, broker_logs), disk_throughput, disk_iops), 0)"},

	{storage, "broker_stored", "Stored per broker", Bytes, "stored / brokers"},
	{storage, "broker_capacity", "Disk capacity needed per broker", Bytes, "broker_stored / disk_fill"},
	{network, "broker_in", "In per broker", ByteRate, "ingress / brokers"},
	{network, "broker_out", "Out per broker", ByteRate, "egress / brokers"},
	// The default is one shard per four cores. A shard stores up to about 1.7 GB/s, of which the plan uses 1.
	{fleet, "shards", "Shards per broker", Count, "ceil(max(cores / 4, broker_in / 1e9))"},

	{zones, "zone_produce", "Producers", ByteRate, "produce_in * (1 - 1 / zones)"},
	{zones, "zone_replication", "Replication", ByteRate, "produce_in * (replicas - max(1, replicas / zones))"},
	{zones, "zone_consume", "Consumers", ByteRate, "consume_out * (1 - when(follower_reads, min(replicas, zones), 1) / zones)"},
	{cache, "cache_bytes", "Cached per broker, with spare RAM", Bytes, "memory * cache_share + spare(ram, memory)"},
	{cache, "cache_window", "Cache window: lag served from memory", Seconds, "cache_bytes / broker_in"},
	{cache, "cold_disk_use", "Disk throughput use if each group lags beyond it", Fraction, "(disk_writes + consume_out) / brokers / (disks * disk_throughput)"},

	{partitioning, "consumer_rate", "Capacity of a consumer", PerSecond, "1000 / ms_per_record"},
	{partitioning, "partition_cap", "Link limit of a partition, one group", PerSecond, "link / log_record / when(full_duplex, replicas, replicas + 1)"},
	{partitioning, "cap_ratio", "Link limit over consumer capacity", Number, "partition_cap / consumer_rate"},
	{partitioning, "consumers", "Consumers per group", Count, "when(groups, ceil(peak_rate * (1 + headroom) / consumer_rate), 0)"},
	{partitioning, "partitions_min", "Partitions needed", Count, "ceil(max(consumers, peak_rate / partition_cap, brokers))"},
	{partitioning, "partition_count", "Partitions", Count, "when(partitions, partitions, pow2(partitions_min))"},
	{partitioning, "partition_rate", "Records per partition", PerSecond, "peak_rate / partition_count"},
	{partitioning, "replica_count", "Replicas", Count, "partition_count * replicas"},
	{partitioning, "broker_replicas", "Replicas per broker", Number, "replica_count / brokers"},
	{partitioning, "broker_leaders", "Leaders per broker", Number, "partition_count / brokers"},
	{partitioning, "broker_files", "Active segment and index files per broker", Number, "broker_replicas * 3"},
	{partitioning, "offsets", "Committed offsets", Number, "partition_count * groups"},
	{partitioning, "offset_rate", "Offsets committed, all groups", PerSecond, "offsets / commit_interval"},
	{partitioning, "hot_backlog", "Backlog growth of the hottest key", PerSecond, "max(0, peak_rate * hot_key_share - consumer_rate)"},
	{partitioning, "connections", "Consumer connections per group", Count, "when(consumers, consumers * min(brokers, ceil(partition_count / consumers)), 0)"},
	{partitioning, "idle_fetches", "Idle fetches per group", PerSecond, "connections / fetch_wait"},

	{recovery, "drain_time", "Drain time after the stall", Seconds, "stall / max(0, min(headroom, partition_count * consumer_rate / peak_rate - 1))"},
	{recovery, "poll_ceiling", "Upper limit of max.poll.records", Number, "max_poll_interval * consumer_rate"},
	{recovery, "refill_speed", "Broker refill rate", ByteRate, "max(0, min(when(refill_rate, refill_rate, link), link - when(full_duplex, broker_in, broker_in + broker_out), disks * disk_throughput * (1 - disk_use)))"},
	{recovery, "refill_time", "Broker refill time", Seconds, "broker_stored / refill_speed"},

	{duplicates, "duplicates_day", "Per group and day, at most", Number, "rate * commit_interval * crashes_per_day"},
	{duplicates, "duplicate_rate", "Rate", PerSecond, "duplicates_day / 86400"},
	{duplicates, "duplicate_share", "Share of records", Fraction, "duplicate_rate / rate"},
	{duplicates, "commit_rate", "Commit requests per group", PerSecond, "consumers / commit_interval"},
	{duplicates, "commit_spread", "Commits per offsets partition, if even", PerSecond, "commit_rate / offsets_partitions"},
	{duplicates, "dedup_window", "Dedup window (excludes deliberate replay)", Seconds, "session_timeout + rebalance_time"},
	{duplicates, "dedup_keys", "Keys in the window", Number, "peak_rate * dedup_window"},
	{duplicates, "dedup_bytes", "Dedup store for the window", Bytes, "dedup_keys * dedup_key_bytes"},
	{duplicates, "dedup_day", "Dedup store for a day's replay", Bytes, "rate * 86400 * dedup_key_bytes"},
	{duplicates, "dedup_retention", "Dedup store for a full replay", Bytes, "rate * retention * dedup_key_bytes"},

	{loss, "loss_acks_0", "acks=0: records per lost producer", Number, "producer_buffer / record_bytes"},
	{loss, "buffer_time", "Outage a producer's buffer covers", Seconds, "loss_acks_0 / producer_rate"},
	{loss, "broker_rate", "Records led per broker", PerSecond, "peak_rate / brokers"},
	{loss, "loss_acks_all", "acks=all: records per lost broker", Number, "when(replicas - 1, 0, broker_stored / log_record)"},
	{loss, "loss_acks_1", "acks=1: records per lost broker", Number, "max(broker_rate * follower_lag, loss_acks_all)"},
	{loss, "loss_unclean", "Unclean election: records per partition", Number, "partition_rate * replica_lag_max"},
	{loss, "loss_unclean_broker", "Unclean election: records per broker", Number, "loss_unclean * broker_leaders"},
	{loss, "latency_acks_1", "acks=1: network latency", Seconds, "round_trip"},
	{loss, "latency_acks_all", "acks=all: network latency", Seconds, "round_trip * min(replicas, 2)"},

	{tiering, "tiered_egress", "Out: total, with uploads", ByteRate, "replication + consume_out + peak_uploads * ingest"},
	{tiering, "tiered_network", "Brokers needed for network", Number, "when(full_duplex, max(ingress, tiered_egress), ingress + tiered_egress) / link_usable * (1 + headroom)"},
	{tiering, "tiered_brokers", "Brokers", Count, "roundup(max(tiered_network, for_disk, for_cpu, for_serial, for_iops, when(disk_usable, tiered_local / disk_usable, 0), replicas), zones)"},
	{tiering, "tiered_broker_stored", "Stored per broker", Bytes, "tiered_local / tiered_brokers"},

	{cost, "cost_brokers", "Brokers per year", Dollars, "brokers * broker_price * 24 * 365"},
	{cost, "cost_disks", "Disks per year", Dollars, "when(disk_size, brokers * disks * disk_size, stored / disk_fill) / 1e9 * disk_price * 12"},
	{cost, "cost_zones", "Cross-zone traffic per year", Dollars, "(zone_produce + zone_replication + zone_consume) / peak * 86400 * 365 / 1e9 * cross_zone_price"},
	{tiering, "cost_objects", "Object storage per year", Dollars, "tiered_remote / 1e9 * object_price * 12"},
	{tiering, "tiered_cost", "Total per year", Dollars, "tiered_brokers * broker_price * 24 * 365 + when(disk_size, tiered_brokers * disks * disk_size, tiered_local / disk_fill) / 1e9 * disk_price * 12 + cost_zones + cost_objects"},
	{cost, "cost_total", "Total per year", Dollars, "cost_brokers + cost_disks + cost_zones + tiered * cost_objects"},

	{alternatives, "managed_day", "Managed queue, sends per day", Dollars, "rate * 86400 / managed_batch / 1e6 * managed_price"},
	{alternatives, "managed_year", "Managed queue, sends per year", Dollars, "managed_day * 365"},
	{alternatives, "managed_ratio", "Managed queue over this plan", Number, "managed_year / cost_total"},
	{alternatives, "table_rate", "Database queue: records per disk", PerSecond, "random_throughput / table_write_bytes"},
	{alternatives, "table_disks", "Database queue: disks", Number, "peak_rate / table_rate"},
	{alternatives, "log_rate", "Log: records per disk", PerSecond, "disk_throughput / (record_bytes + record_header)"},
	{alternatives, "log_disks", "Log: disks", Number, "peak_rate / log_rate"},
	{alternatives, "log_gain", "Log over database queue", Number, "log_rate / table_rate"},
	{alternatives, "record_acks", "Per-record acks instead of offsets", PerSecond, "peak_rate * groups"},
	{alternatives, "poll_fetches", "Short polling: idle fetches", PerSecond, "connections / poll_interval"},
	{alternatives, "poll_ratio", "Short polling over long polling", Number, "poll_fetches / idle_fetches"},
	{alternatives, "poll_delay", "Short polling: added latency", Seconds, "poll_interval / 2"},
	{alternatives, "eager_ratio", "Partitions paused, eager over cooperative", Number, "consumers + 1"},
}
