# A broker with everything wrong sets off every alert, and one that is well none: `promtool test rules`.
rule_files: [alerts.yaml]
evaluation_interval: 10m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{instance="sick", job="ringlog"}', values: '0x600'}
      - {series: 'up{instance="well", job="ringlog"}', values: '1x600'}
      - {series: 'ringlog_ready{instance="sick"}', values: '0x600'}
      - {series: 'ringlog_ready{instance="well"}', values: '1x600'}
      - {series: 'ringlog_tier_failing_partitions{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_tier_failing_partitions{instance="well"}', values: '0x600'}
      - {series: 'ringlog_mirror_failing_partitions{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_mirror_failing_partitions{instance="well"}', values: '0x600'}
      - {series: 'ringlog_mirror_lag_seconds{instance="sick"}', values: '900x600'}
      - {series: 'ringlog_mirror_lag_seconds{instance="well"}', values: '1x600'}
      - {series: 'ringlog_tier_store_mismatch{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_tier_store_mismatch{instance="well"}', values: '0x600'}
      - {series: 'ringlog_offline_logs{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_offline_logs{instance="well"}', values: '0x600'}
      - {series: 'ringlog_engine_poisoned_logs{instance="sick"}', values: '0x600'}
      - {series: 'ringlog_engine_poisoned_logs{instance="well"}', values: '0x600'}
      - {series: 'ringlog_engine_damaged_ranges{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_engine_damaged_ranges{instance="well"}', values: '0x600'}
      - {series: 'ringlog_metadata_leader{instance="sick"}', values: '-1x600'}
      - {series: 'ringlog_metadata_leader{instance="well"}', values: '1x600'}
      - {series: 'ringlog_cluster_offline_partitions{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_cluster_offline_partitions{instance="well"}', values: '1x600'}
      - {series: 'ringlog_cluster_fenced_brokers{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_cluster_fenced_brokers{instance="well"}', values: '1x600'}
      - {series: 'ringlog_cluster_fenced_controllers{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_cluster_fenced_controllers{instance="well"}', values: '1x600'}
      - {series: 'ringlog_metadata_active_controller{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_metadata_under_min_isr_partitions{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_metadata_under_min_isr_partitions{instance="well"}', values: '0x600'}
      - {series: 'ringlog_metadata_under_replicated_partitions{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_metadata_under_replicated_partitions{instance="well"}', values: '0x600'}
      - {series: 'ringlog_transactions_blocked_seconds{instance="sick"}', values: '1000x600'}
      - {series: 'ringlog_transactions_blocked_seconds{instance="well"}', values: '5x600'}
      - {series: 'ringlog_kafka_panics_total{instance="sick"}', values: '0+1x600'}
      - {series: 'ringlog_kafka_panics_total{instance="well"}', values: '0x600'}
      - {series: 'ringlog_coordinator_panics_total{instance="sick"}', values: '0x600'}
      - {series: 'ringlog_coordinator_panics_total{instance="well"}', values: '0x600'}
      - {series: 'ringlog_disk_offline{instance="sick", disk="/b/logs"}', values: '1x600'}
      - {series: 'ringlog_disk_offline{instance="well", disk="/b/logs"}', values: '0x600'}
      - {series: 'ringlog_engine_disk_low{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_engine_disk_low{instance="well"}', values: '0x600'}
      - {series: 'ringlog_disk_size_bytes{instance="sick", disk="/a/logs"}', values: '1000000000000x600'}
      - {series: 'ringlog_disk_size_bytes{instance="well", disk="/a/logs"}', values: '1000000000000x600'}
      - {series: 'ringlog_disk_free_bytes{instance="sick", disk="/a/logs"}', values: '100000000000-100000000x600'}
      - {series: 'ringlog_disk_free_bytes{instance="well", disk="/a/logs"}', values: '500000000000-1000000x600'}
      - {series: 'ringlog_disk_free_min_bytes{instance="sick", disk="/a/logs"}', values: '20000000000x600'}
      - {series: 'ringlog_disk_free_min_bytes{instance="well", disk="/a/logs"}', values: '20000000000x600'}
      - {series: 'ringlog_engine_oldest_operation_seconds{instance="sick"}', values: '9x600'}
      - {series: 'ringlog_engine_oldest_operation_seconds{instance="well"}', values: '0x600'}
      - {series: 'ringlog_engine_journal_flush_seconds_bucket{instance="sick", le="0.1"}', values: '0+1x600'}
      - {series: 'ringlog_engine_journal_flush_seconds_bucket{instance="well", le="0.1"}', values: '0+1000x600'}
      - {series: 'ringlog_engine_journal_flush_seconds_bucket{instance="sick", le="1"}', values: '0+1000x600'}
      - {series: 'ringlog_engine_journal_flush_seconds_bucket{instance="well", le="1"}', values: '0+1000x600'}
      - {series: 'ringlog_engine_journal_flush_seconds_bucket{instance="sick", le="+Inf"}', values: '0+1000x600'}
      - {series: 'ringlog_engine_journal_flush_seconds_bucket{instance="well", le="+Inf"}', values: '0+1000x600'}
      - {series: 'ringlog_engine_uncleanable_logs{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_engine_uncleanable_logs{instance="well"}', values: '0x600'}
      - {series: 'ringlog_engine_compaction_overdue_seconds{instance="sick"}', values: '0x600'}
      - {series: 'ringlog_engine_compaction_overdue_seconds{instance="well"}', values: '0x600'}
      - {series: 'ringlog_topic_produce_errors_total{instance="sick", topic="orders"}', values: '0+1x600'}
      - {series: 'ringlog_topic_produce_errors_total{instance="well", topic="orders"}', values: '0x600'}
      - {series: 'ringlog_kafka_request_seconds_bucket{instance="sick", api="Produce", le="0.5"}', values: '0+1x600'}
      - {series: 'ringlog_kafka_request_seconds_bucket{instance="well", api="Produce", le="0.5"}', values: '0+1000x600'}
      - {series: 'ringlog_kafka_request_seconds_bucket{instance="sick", api="Produce", le="1"}', values: '0+1000x600'}
      - {series: 'ringlog_kafka_request_seconds_bucket{instance="well", api="Produce", le="1"}', values: '0+1000x600'}
      - {series: 'ringlog_kafka_request_seconds_bucket{instance="sick", api="Produce", le="+Inf"}', values: '0+1000x600'}
      - {series: 'ringlog_kafka_request_seconds_bucket{instance="well", api="Produce", le="+Inf"}', values: '0+1000x600'}
      - {series: 'ringlog_network_connections_refused_total{instance="sick"}', values: '0+1x600'}
      - {series: 'ringlog_network_connections_refused_total{instance="well"}', values: '0x600'}
      - {series: 'ringlog_kafka_skewed_batches_total{instance="sick"}', values: '0+1x600'}
      - {series: 'ringlog_kafka_skewed_batches_total{instance="well"}', values: '0x600'}
      - {series: 'ringlog_topic_received_batches_total{instance="sick", topic="orders"}', values: '0+12000x600'}
      - {series: 'ringlog_topic_received_batches_total{instance="well", topic="orders"}', values: '0+12000x600'}
      - {series: 'ringlog_topic_received_records_total{instance="sick", topic="orders"}', values: '0+24000x600'}
      - {series: 'ringlog_topic_received_records_total{instance="well", topic="orders"}', values: '0+2400000x600'}
      - {series: 'ringlog_topic_busiest_partition_ratio{instance="sick", topic="orders"}', values: '5x600'}
      - {series: 'ringlog_topic_busiest_partition_ratio{instance="well", topic="orders"}', values: '1.2x600'}
      - {series: 'ringlog_topic_received_batches_total{instance="well", topic="__consumer_offsets"}', values: '0+12000x600'}
      - {series: 'ringlog_topic_received_records_total{instance="well", topic="__consumer_offsets"}', values: '0+12000x600'}
      - {series: 'ringlog_topic_busiest_partition_ratio{instance="well", topic="__consumer_offsets"}', values: '50x600'}
      - {series: 'ringlog_security_tls_reload_failures{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_security_tls_reload_failures{instance="well"}', values: '0x600'}
      - {series: 'ringlog_group_retention_consumed_ratio{instance="sick", group="billing", topic="orders"}', values: '0.9x600'}
      - {series: 'ringlog_group_retention_consumed_ratio{instance="well", group="billing", topic="orders"}', values: '0.1x600'}
      - {series: 'ringlog_group_drain_seconds{instance="sick", group="billing", topic="orders"}', values: '_x430 Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf Inf'}
      - {series: 'ringlog_group_drain_seconds{instance="well", group="billing", topic="orders"}', values: '30x600'}
      - {series: 'ringlog_group_lag{instance="sick", group="billing", topic="orders"}', values: '5000x600'}
      - {series: 'ringlog_group_lag{instance="well", group="billing", topic="orders"}', values: '5000x600'}
      - {series: 'ringlog_group_lost_records_last_hour{instance="sick", group="billing", topic="orders"}', values: '7x600'}
      - {series: 'ringlog_group_lost_records_last_hour{instance="well", group="billing", topic="orders"}', values: '0x600'}
      - {series: 'ringlog_queue_dead_letters_pending{instance="sick"}', values: '3x600'}
      - {series: 'ringlog_queue_dead_letters_pending{instance="well"}', values: '3x600'}
      - {series: 'ringlog_queue_dead_letter_failures_total{instance="sick"}', values: '0+1x600'}
      - {series: 'ringlog_queue_dead_letter_failures_total{instance="well"}', values: '4x600'}
      - {series: 'ringlog_queue_records{instance="sick", group="mailer", state="lost"}', values: '0+1x600'}
      - {series: 'ringlog_queue_records{instance="well", group="mailer", state="lost"}', values: '4x600'}
      - {series: 'ringlog_queue_records{instance="sick", group="mailer", state="dead"}', values: '0+1x600'}
      - {series: 'ringlog_queue_records{instance="well", group="mailer", state="dead"}', values: '4x600'}
      - {series: 'ringlog_group_storm{instance="sick", group="billing"}', values: '1x600'}
      - {series: 'ringlog_group_storm{instance="well", group="billing"}', values: '0x600'}
      - {series: 'ringlog_cluster_disputed_partitions{instance="sick"}', values: '1x600'}
      - {series: 'ringlog_cluster_disputed_partitions{instance="well"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="sick", kind="broker-unhealthy"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="broker-unhealthy"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="metadata-conflict"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="metadata-conflict"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="logs-unlisted"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="logs-unlisted"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="metadata-backlog"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="metadata-backlog"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="partitions-below-factor"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="partitions-below-factor"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="tier-records-set-aside"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="tier-records-set-aside"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="tier-objects-held"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="tier-objects-held"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="tier-store-unclaimed"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="tier-store-unclaimed"}', values: '0x600'}
      - {series: 'ringlog_problems{instance="sick", kind="upgrade-pending"}', values: '1x600'}
      - {series: 'ringlog_problems{instance="well", kind="upgrade-pending"}', values: '0x600'}
      - {series: 'ringlog_group_verdict{instance="sick", group="fraud", kind="not-committing"}', values: '1x600'}
      - {series: 'ringlog_group_verdict{instance="sick", group="audit", kind="lag-incomplete"}', values: '1x600'}
      - {series: 'ringlog_group_verdict{instance="well", group="idle", kind="no-commit"}', values: '1x600'}
    promql_expr_test:
      - expr: count by (instance, alertname) (ALERTS{alertstate="firing"})
        eval_time: 8h
        exp_samples:
          - {labels: '{alertname="RinglogBug", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogClocksApart", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogCompactionFails", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogConnectionsRefused", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDamagedRecords", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDiskFillsUp", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDiskFull", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDiskHangs", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDiskOffline", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDown", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogGroupFallsBehind", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogGroupLosesRecords", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogGroupLostRecords", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogGroupNeverCatchesUp", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogLogsFailed", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogNoController", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogNotReady", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogProducesRefused", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogDeadLettersStuck", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogQueueHasDeadRecords", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogQueueLostRecords", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogRebalanceStorm", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogSlowFlushes", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogSlowProduces", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogSmallBatches", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogPartitionsOffline", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogBrokerFenced", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogControllerFenced", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogMirrorBehind", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogMirrorFailing", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTierFailing", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTierStoreMismatch", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogPartitionsBelowFactor", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTierRecordsSetAside", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTierObjectsHeld", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTierStoreUnclaimed", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogUnderMinIsr", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogUnderReplicated", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTransactionStuck", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogTLSFilesRejected", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogPartitionsDisputed", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogBrokerUnhealthy", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogLogsUnlisted", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogMetadataConflict", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogMetadataBacklog", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogUpgradePending", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogGroupNotCommitting", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogGroupLagIncomplete", instance="sick"}', value: 1}
          - {labels: '{alertname="RinglogUnevenTopic"}', value: 1}
    alert_rule_test:
      - eval_time: 8h
        alertname: RinglogSmallBatches
        exp_alerts:
          - exp_labels: {severity: hint, instance: sick, topic: orders}
            exp_annotations:
              summary: Batches for orders average 2 records
              why: A batch costs the same whether it has one record or a thousand, for producers, broker and consumers.
              action: Raise linger.ms and batch.size of its producers, or use fewer partitions.
      - eval_time: 8h
        alertname: RinglogUnevenTopic
        exp_alerts:
          - exp_labels: {severity: hint, topic: orders}
            exp_annotations:
              summary: One partition of orders receives 5 times the average
              why: The consumer of that partition falls behind while the others idle, and averages do not show it.
              action: Look for a key that is far more common than others. `ringlog topic hot` names the partition and its keys.
