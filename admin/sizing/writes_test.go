package sizing

import "testing"

func TestBatchesSetDiskBytesAndOperations(t *testing.T) {
	const volume = "rate=100k replicas=1 disk_throughput=125MB/s disk_iops=3000 "
	for _, c := range []struct{ inputs, binding, figures string }{
		// Each producer has 20 records a second for a partition, so few batches get a second one within 5 ms.
		{"producers=50 partitions=100", "disk throughput", "batch_records=1.10 log_record=1064 amplification=2.00 disk_operations=812 brokers=4"},
		{"producers=50 partitions=100 linger=5s", "disk throughput", "batch_records=16.4 amplification=2.00"},
		{"producers=50 partitions=100 linger=5s batch_bytes=1MB", "disk operations", "batch_records=101 amplification=1.08 disk_operations=3960 brokers=3"},
		{"producers=50 partitions=1", "disk operations", "commit_bytes=101e3 disk_operations=4000"},
		{"producers=50 partitions=100000", "disk operations", "back_bytes=10.7e3 brokers=7 tiered_brokers=7"},
		{"batch_bytes=1MB", "disk throughput", "amplification=1.01 disk_operations=700 brokers=2"},
		{"disk_write_bytes=10kB", "disk operations", "amplification=1.00 disk_operations=10000 minimum=6 brokers=7 max_rate=210000"},
		{"partitions=12 producers=8 broker_count=1", "disk throughput", "overload_commit=655e3 overload_ingest=122.7e6"},
		{"partitions=120 producers=8 broker_count=1", "disk throughput", "overload_commit=350e3 overload_ingest=120.8e6"},
		{"partitions=10 in_flight_bytes=1MB broker_count=1", "disk throughput", "overload_commit=100e3 overload_ingest=93.1e6"},
		{"partitions=100 in_flight_bytes=1MB broker_count=1", "disk throughput", "overload_ingest=62.5e6"},
	} {
		t.Run(c.inputs, func(t *testing.T) {
			plan := planOf(t, volume+c.inputs)
			expect(t, plan, c.figures)
			if plan.Binding != c.binding {
				t.Errorf("bound by %s, want %s", plan.Binding, c.binding)
			}
		})
	}
}
