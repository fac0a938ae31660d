# Prometheus alert rules for Ringlog. Severity "page" means current or imminent data loss or unavailability,
# "ticket" is not urgent, and "hint" is tuning advice. Checked by: go test ./server -run Monitoring
groups:
  - name: ringlog-broker
    rules:
      - alert: RinglogDown
        expr: up{job=~".*ringlog.*"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not responding to scrapes"
          why: "The partitions it leads may be unavailable."
          action: "Check the process and the end of its log. If it is running, query /livez on the host."

      - alert: RinglogNotReady
        expr: ringlog_ready == 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          why: "It is recovering, which normally takes seconds, or its disk is not responding."
          action: "Query /readyz for the reason. A restart during recovery starts recovery again."

      - alert: RinglogLogsFailed
        expr: ringlog_offline_logs > 0 or ringlog_engine_poisoned_logs > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} logs on {{ $labels.instance }} reject appends"
          why: "A write, fsync or open failed. Producers get KAFKA_STORAGE_ERROR; durable records stay readable unless the log is offline."
          action: "Find the first error in the broker log, and repair the disk (dmesg, smartctl). `ringlog cluster status` says whether the broker needs a restart."

      - alert: RinglogDamagedRecords
        expr: ringlog_engine_damaged_ranges > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} stored ranges on {{ $labels.instance }} are corrupt"
          why: "Consumers that reach them get CORRUPT_MESSAGE and stop."
          action: "They are repaired from other copies. If none has them, `ringlog cluster status` names the `ringlog topic accept-gap` to run. Check the disk."

      - alert: RinglogNoController
        expr: ringlog_metadata_leader < 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} sees no leader of the metadata quorum"
          why: "Records still flow, but metadata changes and leader elections are blocked."
          action: Look for brokers that are down or cannot reach each other.

      - alert: RinglogPartitionsOffline
        expr: ringlog_cluster_offline_partitions > 0 and ringlog_metadata_active_controller == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader"
          why: "No running broker holds all their committed records. They can be neither read nor written."
          action: "`ringlog cluster status` lists them and says how to bring back their brokers. Repair one that still runs before any restart; `ringlog cluster elect --unclean` is the last resort."

      - alert: RinglogPartitionsDisputed
        expr: ringlog_cluster_disputed_partitions > 0 and ringlog_metadata_active_controller == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have a follower with committed records that the leader lacks"
          why: "Consumers cannot read those records, and the follower stays out of sync until an operator acts."
          action: "`ringlog cluster status` lists the offsets. Export them with `ringlog dump`, then discard them with `ringlog cluster elect --unclean`."

      - alert: RinglogRecordsSalvaged
        expr: ringlog_problems{kind="records-salvaged"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has set records aside"
          why: "They may have been acknowledged, consumers cannot read them, and they are evicted after ringlog.salvage.retention.ms."
          action: "`ringlog salvage list` shows them. Run `ringlog salvage replay`, or `ringlog salvage export` and `ringlog salvage drop`."

      - alert: RinglogSalvageHeld
        expr: ringlog_problems{kind="salvage-held"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} keeps a removed log whose records it cannot set aside"
          why: "The partition lacks those records, and they cannot be replayed yet."
          action: "`ringlog salvage list` gives the cause. Finalize the upgrade, free disk space or raise ringlog.salvage.max.bytes."

      - alert: RinglogSalvageLost
        expr: ringlog_problems{kind="salvage-lost"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has evicted or cannot find records that nobody had replayed or given up"
          why: "They may have been acknowledged, and are lost unless another broker has a copy."
          action: "`ringlog salvage list` shows the offsets. Acknowledge them with `ringlog salvage drop`."

      - alert: RinglogSalvageUnconfirmed
        expr: ringlog_problems{kind="salvage-unconfirmed"} > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps salvage whose replay is not confirmed"
          why: "A user who may not drop it has reported the replay, which the broker cannot verify."
          action: "Repeat `ringlog salvage replay` as a user with Delete on the topic. It appends only what is missing."

      - alert: RinglogSalvageAccepted
        expr: ringlog_problems{kind="salvage-accepted"} > 0
        for: 1m
        labels: {severity: hint}
        annotations:
          summary: "{{ $labels.instance }} keeps records that were given up or are presumed uncommitted"
          why: "They can be recovered until they are evicted."
          action: "`ringlog salvage list` shows them. Run `ringlog salvage replay`, `ringlog salvage export` or `ringlog salvage drop`."

      - alert: RinglogSalvageEvicted
        expr: ringlog_problems{kind="salvage-evicted"} > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has evicted salvaged records"
          why: "They are lost unless another broker has a copy."
          action: "`ringlog salvage list` shows the offsets. Acknowledge them with `ringlog salvage drop`."

      - alert: RinglogBrokerUnhealthy
        expr: ringlog_problems{kind="broker-unhealthy"} > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} fails its health check"
          why: "It is fenced, its disk hangs, or it cannot change metadata."
          action: "`ringlog cluster status` or /healthz gives the reason."

      - alert: RinglogPartitionsBelowFactor
        expr: ringlog_problems{kind="partitions-below-factor"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Partitions have fewer replicas than their topic's replication factor"
          why: "They were created while brokers were missing, and the other replicas are not copied yet."
          action: "`ringlog cluster status` counts them. If the count does not fall, check the new brokers' disks and network."

      - alert: RinglogMetadataConflict
        expr: ringlog_problems{kind="metadata-conflict"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports a node with metadata changes that the quorum lacks"
          why: "That node serves nothing, and the quorum lacks its users, ACLs and settings."
          action: "`ringlog cluster status` names the commands that keep the changes or give them up."

      - alert: RinglogClusterRefounded
        expr: ringlog_problems{kind="cluster-refounded"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports nodes of another cluster with the same voters"
          why: "The voters probably lost their disks and founded a new cluster, which lacks the data."
          action: "`ringlog cluster status` names the nodes and the way out."

      - alert: RinglogClusterSplit
        expr: ringlog_problems{kind="cluster-split"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports a second running generation of the cluster"
          why: "Nodes from before a recovery have a quorum again, and both sides accept writes at the same offsets."
          action: "`ringlog cluster status` names the nodes. Stop one side and make it join the other."

      - alert: RinglogMetadataReplaced
        expr: ringlog_problems{kind=~"metadata-replaced|metadata-changed"} > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} reports a node whose metadata was replaced by one of unknown age"
          why: "If the quorum was restored, changes of users, ACLs or settings are lost."
          action: "`ringlog cluster status` names the commands that list and acknowledge the differences."

      - alert: RinglogLogsUnlisted
        expr: ringlog_problems{kind=~"logs-unlisted|logs-left-over"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has logs that no metadata lists"
          why: "Their records are not served, and take space."
          action: "`ringlog cluster logs list` shows them. Adopt or drop them."

      - alert: RinglogMetadataBacklog
        expr: ringlog_problems{kind="metadata-backlog"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is behind the metadata"
          why: "Partitions whose logs it has not created cannot be written."
          action: "`ringlog cluster status` shows the backlog. If it does not shrink, check the disk."

      - alert: RinglogUpgradePending
        expr: ringlog_problems{kind="upgrade-pending"} > 0
        for: 6h
        labels: {severity: hint}
        annotations:
          summary: "{{ $labels.instance }} supports a feature level that is not finalized"
          why: "The features of that level are rejected."
          action: "Once every node is upgraded and you will not roll back, run `ringlog cluster upgrade finalize`."

      - alert: RinglogBrokerFenced
        expr: ringlog_cluster_fenced_brokers > 0 and ringlog_metadata_active_controller == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} brokers are fenced"
          why: "They are down, unreachable or have a stalled disk. Another failure may stop writes."
          action: "`ringlog cluster status` has the cause. If one still runs, repair its network or disk before any restart, which can lose acks=1 records."

      - alert: RinglogControllerFenced
        expr: ringlog_cluster_fenced_controllers > 0 and ringlog_metadata_active_controller == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} dedicated controllers are fenced"
          why: "They are down or unreachable. Another failure may stop metadata changes and leader elections."
          action: "`ringlog cluster status` lists them. Restart or replace them."

      - alert: RinglogUnderMinIsr
        expr: ringlog_metadata_under_min_isr_partitions > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} have too few replicas in sync"
          why: "Produce requests with acks=all are rejected."
          action: "Restore the missing brokers. Lowering min.insync.replicas trades durability for availability."

      - alert: RinglogUnderReplicated
        expr: ringlog_metadata_under_replicated_partitions > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} lack a replica"
          why: Another failure may make them unavailable.
          action: "`ringlog cluster status` gives the cause. Look for a broker that is down, or whose disk or network is slower than the others."

      - alert: RinglogBug
        expr: increase(ringlog_kafka_panics_total[1h]) > 0 or increase(ringlog_coordinator_panics_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} recovered from a panic"
          why: "One request or group coordinator failed; others were unaffected."
          action: "Report a bug with the stack trace from the broker log."

  - name: ringlog-disk
    rules:
      - alert: RinglogDiskOffline
        expr: ringlog_disk_offline > 0
        labels: {severity: page}
        annotations:
          summary: "Disk {{ $labels.disk }} of {{ $labels.instance }} is offline"
          why: Its replicas are out of sync, and partitions without another replica are unavailable.
          action: "`ringlog disk list` gives the cause. Repair the disk and mount it; `ringlog cluster status` says whether the broker needs a restart. A replacement always does."

      - alert: RinglogDiskFull
        expr: ringlog_engine_disk_low > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is rejecting records because a disk is full"
          why: Less than ringlog.disk.free.min.bytes is free. Produces that need new space get KAFKA_STORAGE_ERROR; consuming, deleting and restarting work.
          action: "Delete topics or records, or lower the retention of the largest topics (ringlog_topic_log_bytes). Producing resumes automatically."

      - alert: RinglogDiskFillsUp
        expr: ringlog_disk_size_bytes > 0 and predict_linear(ringlog_disk_free_bytes[6h], 86400) < ringlog_disk_free_min_bytes
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Disk {{ $labels.disk }} of {{ $labels.instance }} will be full within a day"
          why: "At the rate of the last six hours, free space will fall below the minimum and records will be rejected."
          action: Lower the retention of the topics that grow most, or give the broker more space.

      - alert: RinglogDiskHangs
        expr: ringlog_engine_oldest_operation_seconds > 5 unless ringlog_engine_slow_shards == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.instance }} has not responded for {{ $value | humanizeDuration }}"
          why: "No produce request is acknowledged. After 30 seconds the broker reports not ready."
          action: "Check the device (dmesg, cloud volume status). The broker resumes without loss when it responds."

      - alert: RinglogSlowFlushes
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(ringlog_engine_journal_flush_seconds_bucket[5m]))) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          why: "Every acknowledgement waits for an fsync."
          action: "Check for other writers to the device and for IOPS limits. `ringlog perf device` measures the disk."

      - alert: RinglogTierFailing
        expr: ringlog_tier_failing_partitions > 0 or increase(ringlog_tier_errors_total[15m]) > 0
        for: 20m
        labels: {severity: ticket}
        annotations:
          summary: "Requests from {{ $labels.instance }} to tiered storage keep failing"
          why: "Local disks fill while uploads fail, and remote records may be unreadable."
          action: "`ringlog tier status` and the broker's log show the error; `ringlog tier verify` finds corrupt objects."

      - alert: RinglogMirrorFailing
        expr: ringlog_mirror_failing_partitions > 0 or ringlog_mirror_failing_polls > 0 or increase(ringlog_mirror_lost_records_total[1h]) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "A mirror on {{ $labels.instance }} has stopped or missed records"
          why: A failover would lose everything that the source has received since.
          action: "`ringlog mirror status` shows each topic's state and its cause."

      - alert: RinglogMirrorBehind
        expr: ringlog_mirror_lag_seconds > 300
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "A mirror on {{ $labels.instance }} is more than five minutes behind"
          why: A failover would lose that much, and the source's retention may overtake the copy.
          action: "`ringlog mirror status` shows the ETA. Unless this is the first copy, raise the throttle or check the network."

      - alert: RinglogTierStoreMismatch
        expr: ringlog_tier_store_mismatch > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The tiered store of {{ $labels.instance }} does not match the cluster's metadata"
          why: "The broker uploads nothing and keeps its local segments, so disks fill. Remote records may be unreadable."
          action: "`ringlog tier status` gives the cause. Check the mount and ringlog.remote.url; after a restore, see `ringlog tier take --help`."

      - alert: RinglogTierRecordsUnreadable
        expr: ringlog_problems{kind="tier-records-unreadable"} > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot read records from tiered storage"
          why: "Consumers that reach them stop."
          action: "`ringlog cluster status` names the partitions, the offsets and the remedy."

      - alert: RinglogTierRecordsSetAside
        expr: ringlog_problems{kind="tier-records-set-aside"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The tiered store of {{ $labels.instance }} has records that no topic serves"
          why: "They were uploaded after a restored backup, by another copy of the cluster, or before an unclean election."
          action: "List them with `ringlog tier held`, get them back with `ringlog tier export`, then run `ringlog tier release`."

      - alert: RinglogTierObjectsHeld
        expr: ringlog_problems{kind="tier-objects-held"} > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps objects in its tiered store for another copy of the cluster"
          why: "Retention and topic deletion do not erase them."
          action: "If no other copy of the cluster needs the store, run `ringlog tier release`."

      - alert: RinglogTierStoreUnclaimed
        expr: ringlog_problems{kind="tier-store-unclaimed"} > 0
        for: 6h
        labels: {severity: hint}
        annotations:
          summary: "{{ $labels.instance }} cannot claim its tiered store until the upgrade is finalized"
          why: "A copy of its data directory that runs with the same store could delete remote records."
          action: "Once you will not roll back, run `ringlog cluster upgrade finalize`."

      - alert: RinglogClockSkew
        expr: ringlog_problems{kind="clock-skew"} > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} sees a node whose clock is far from the agreed time"
          why: "The cluster ignores that clock. If more clocks go wrong or nodes stop, expiry pauses."
          action: "`ringlog cluster expiry` names the node. Correct its clock and check its time service."

      - alert: RinglogExpiryPaused
        expr: ringlog_problems{kind="expiry-paused"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} deletes nothing by age"
          why: "Its disks fill. A standalone broker with a wrong clock deletes by that clock when its wait is over."
          action: "`ringlog cluster expiry` gives the cause. If the time is correct, run `ringlog cluster expiry resume --execute`."

      - alert: RinglogRetentionHeld
        expr: ringlog_problems{kind="retention-held"} > 0
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} keeps data longer than its own settings say"
          why: "Brokers differ in a retention setting, and the value that keeps data longest applies on all. Or this broker started without its configuration file."
          action: "`ringlog cluster status` shows the values, and the broker log names the settings. Set the same value on all, or restart the broker with its file."

      - alert: RinglogCompactionFails
        expr: ringlog_engine_uncleanable_logs > 0 or ringlog_engine_compaction_overdue_seconds > 3600
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Compaction on {{ $labels.instance }} does not keep up"
          why: Compacted topics, __consumer_offsets among them, grow without bound, and restarts of consumers take longer.
          action: The broker's log says which log failed and why. If none did, raise log.cleaner.io.max.bytes.per.second.

      - alert: RinglogCompactionBehind
        expr: ringlog_problems{kind="compaction-behind"} > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} compacts more slowly than producers write"
          why: Compacted topics grow without bound, and superseded records stay past max.compaction.lag.ms.
          action: Raise log.cleaner.io.max.bytes.per.second or log.cleaner.dedupe.buffer.size, or spread the partitions over more disks or brokers.

  - name: ringlog-clients
    rules:
      - alert: RinglogProducesRefused
        expr: sum by (instance, topic) (rate(ringlog_topic_produce_errors_total[5m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is rejecting batches for {{ $labels.topic }}"
          why: "Records that producers do not retry are lost."
          action: "Producers log the error with its reason. The usual ones are batches larger than max.message.bytes, records without a key on a compacted topic, and a full disk."

      - alert: RinglogSlowProduces
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(ringlog_kafka_request_seconds_bucket{api="Produce"}[5m]))) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "p99 produce latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          why: Producers fill their buffers and then block, or drop records at delivery.timeout.ms.
          action: Run ringlog stalls, which names the cause.

      - alert: RinglogConnectionsRefused
        expr: increase(ringlog_network_connections_refused_total[10m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is rejecting connections"
          why: "max.connections or max.connections.per.ip has been reached."
          action: "Look for a client that leaks connections, or raise the limit (no restart needed)."

      - alert: RinglogLimitNear
        expr: ringlog_problems{kind="limit-near"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is close to a limit"
          why: "At the limit, clients are rejected or producers are forgotten."
          action: "`ringlog cluster status` names the limit and the remedy."

      - alert: RinglogLimitReached
        expr: ringlog_problems{kind="limit-reached"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has reached a limit"
          why: "Clients are rejected or producers are forgotten."
          action: "`ringlog cluster status` names the limit and the remedy."

      - alert: RinglogLagUnmonitored
        expr: ringlog_problems{kind="lag-unmonitored"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} lacks room to monitor all groups with members"
          why: "The lag alerts of those groups cannot fire."
          action: "`ringlog cluster status` names the limit and the remedy."

      - alert: RinglogConnectionsWaiting
        expr: ringlog_problems{kind="connections-waiting"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "New connections to {{ $labels.instance }} wait for file descriptors"
          why: The broker keeps its remaining descriptors for storage and replication. New clients time out, and connected ones are not affected.
          action: Look for a client that leaks connections, or raise the broker's limit of open files.

      - alert: RinglogClocksApart
        expr: increase(ringlog_kafka_skewed_batches_total[1h]) > 0
        labels: {severity: hint}
        annotations:
          summary: "Record timestamps on {{ $labels.instance }} are far from its clock"
          why: "Lookups by time and lag in seconds depend on them."
          action: "The broker log names the topic and client. Check that client's clock and timestamp unit (milliseconds)."

      - alert: RinglogSmallBatches
        expr: rate(ringlog_topic_received_records_total{topic!~"__.*"}[15m]) / rate(ringlog_topic_received_batches_total[15m]) < 10 and rate(ringlog_topic_received_batches_total[15m]) > 100
        for: 1h
        labels: {severity: hint}
        annotations:
          summary: "Batches for {{ $labels.topic }} average {{ $value | humanize }} records"
          why: A batch costs the same whether it has one record or a thousand, for producers, broker and consumers.
          action: Raise linger.ms and batch.size of its producers, or use fewer partitions.

      - alert: RinglogUnevenTopic
        expr: max by (job, topic) (ringlog_topic_busiest_partition_ratio{topic!~"__.*"}) > 3 and sum by (job, topic) (rate(ringlog_topic_received_batches_total[15m])) > 100
        for: 1h
        labels: {severity: hint}
        annotations:
          summary: "One partition of {{ $labels.topic }} receives {{ $value | humanize }} times the average"
          why: The consumer of that partition falls behind while the others idle, and averages do not show it.
          action: "Look for a key that is far more common than others. `ringlog topic hot` names the partition and its keys."

  - name: ringlog-groups
    rules:
      - alert: RinglogGroupLosesRecords
        expr: ringlog_group_retention_consumed_ratio > 0.8
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Group {{ $labels.group }} is about to lose records of {{ $labels.topic }}"
          why: It has used up {{ $value | humanizePercentage }} of retention. Records are deleted at 100 %, read or not.
          action: "Raise the topic's retention.ms or retention.bytes (effective immediately), then investigate with `ringlog lag`."

      - alert: RinglogGroupLostRecords
        expr: ringlog_group_lost_records_last_hour > 0
        labels: {severity: page}
        annotations:
          summary: "Group {{ $labels.group }} has lost records of {{ $labels.topic }}"
          why: "Retention deleted {{ $value | humanize }} uncommitted records. The group resumes according to auto.offset.reset."
          action: "The broker's log names partitions and offsets (\"has lost records\"). If their source still has them, produce them again."

      - alert: RinglogRebalanceStorm
        expr: ringlog_group_storm == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Group {{ $labels.group }} is rebalancing repeatedly"
          why: "Members exceed max.poll.interval.ms and are removed, which pauses the group and increases its lag."
          action: "Process fewer records between two polls (max.poll.records), or raise max.poll.interval.ms. `ringlog lag` gives a safe number once it has measured one."

      - alert: RinglogTransactionStuck
        expr: ringlog_transactions_blocked_seconds > 900
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "A transaction blocks read-committed consumers on {{ $labels.instance }}"
          why: It has been open for longer than the default transaction.max.timeout.ms.
          action: "Find it with `ringlog txn list`; docs/applications/transactions.md has the remedies."

      - alert: RinglogTLSFilesRejected
        expr: ringlog_security_tls_reload_failures > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} rejected its replaced TLS files"
          why: It uses the previous ones until they expire. After a restart it may not start or rejoin.
          action: The broker log has the reason. Replace the files; no restart is needed.

      - alert: RinglogDeadLettersStuck
        expr: ringlog_queue_dead_letters_pending > 0 and rate(ringlog_queue_dead_letter_failures_total[5m]) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot write dead letters"
          why: Nothing is lost, but a partition stops delivering once its dead records fill share.partition.max.record.locks.
          action: "`ringlog queue describe` gives the reason. Repair or create the dead-letter topic."

      - alert: RinglogDeadLettersWithoutCopies
        expr: increase(ringlog_queue_dead_letter_omitted_copies_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} wrote dead letters without their copies"
          why: These jobs can be re-driven only until retention removes them from the source topic.
          action: The broker's log gives the reason. Correct the ACLs or size limits of the dead-letter topic, then run `ringlog queue redrive`.

      - alert: RinglogQueueLostRecords
        expr: delta(ringlog_queue_records{state="lost"}[1h]) > 0
        labels: {severity: page}
        annotations:
          summary: "Queue {{ $labels.group }} has lost records"
          why: Retention deleted records before a worker had finished them.
          action: "Raise the topic's retention, and add workers. `ringlog queue describe` names the partitions."

      - alert: RinglogQueueHasDeadRecords
        # Retention can remove dead jobs as fast as others die.
        expr: delta(ringlog_queue_records{state="dead"}[1h]) > 0 or delta(ringlog_queue_records{state="dead"}[1h]) > ignoring (state) group_left () -delta(ringlog_queue_records{state="dead_removed"}[1h])
        labels: {severity: ticket}
        annotations:
          summary: "Queue {{ $labels.group }} has given up on records"
          why: Workers rejected them or they ran out of attempts. The queue lists them until retention removes their records.
          action: "Read the reasons with `ringlog queue redrive` or in the dead-letter topic, fix the cause and re-drive with `--execute`."

      - alert: RinglogGroupFallsBehind
        expr: ringlog_group_retention_consumed_ratio > 0.5
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} is halfway to losing records of {{ $labels.topic }}"
          why: It has used up {{ $value | humanizePercentage }} of retention.
          action: "`ringlog lag` says how long it needs to catch up. If that is never, it needs more members, or less work for each record."

      - alert: RinglogGroupNeverCatchesUp
        expr: ringlog_group_drain_seconds == +Inf and ringlog_group_lag > 1000
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} does not catch up with {{ $labels.topic }}"
          why: "For half an hour the produce rate has matched or exceeded the commit rate."
          action: "`ringlog lag` names the cause. Unless the group waits for a transaction, add members, up to the number of partitions."

      - alert: RinglogGroupNotCommitting
        expr: ringlog_group_verdict{kind="not-committing"} == 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} is behind in partitions without a commit"
          why: "Its lag leaves those records out, and no alert warns before retention deletes them."
          action: "`ringlog lag` lists the partitions. Add members or look for a stuck one. Silence this for a group that keeps its offsets elsewhere."

      - alert: RinglogGroupBlockedByTransaction
        expr: ringlog_group_verdict{kind="blocked-by-transaction"} == 1
        for: 20m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} waits behind an open transaction"
          why: "Consumers with isolation.level=read_committed cannot read on until the transaction ends."
          action: "`ringlog txn list` names the transaction. Let its producer end it, or abort it. If it is not listed, see `ringlog txn hanging`."

      - alert: RinglogStreamsGroupNotReady
        expr: ringlog_group_verdict{kind="streams-not-ready"} == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Streams group {{ $labels.group }} runs no tasks"
          why: "Topics of its topology are missing or have the wrong partition counts."
          action: "The group's page in the console and the application's log name the topics."

      - alert: RinglogGroupPastTheEnd
        expr: ringlog_group_verdict{kind="past-the-end"} == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} has committed an offset past the end of a log"
          why: "It shows no lag there, and may skip the records that arrive below that offset."
          action: "`ringlog group describe` lists the partitions. Stop the members, and move the group with `ringlog group reset`."

      - alert: RinglogGroupLagIncomplete
        expr: ringlog_group_verdict{kind="lag-incomplete"} == 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "The lag of group {{ $labels.group }} is unknown in some partitions"
          why: "The other alerts on this group do not cover them."
          action: "`ringlog lag` lists every partition. Check for offline partitions, and ringlog_group_lag_left_out."
