package server

// tierMetrics are zero without ringlog.remote.url.
var tierMetrics = []metric{
	{"tier_backlog_bytes", "Bytes of sealed segments that await upload, over the partitions led by this broker.", gauge,
		func(s *sample) float64 { return float64(s.tier.BacklogBytes) }},
	{"tier_remote_bytes", "Batch bytes in tiered storage, over the partitions led by this broker.", gauge,
		func(s *sample) float64 { return float64(s.tier.RemoteBytes) }},
	{"tier_failing_partitions", "Partitions led by this broker whose last upload or remote deletion failed.", gauge,
		func(s *sample) float64 { return float64(s.tier.FailingPartitions) }},
	{"tier_store_mismatch", "1 while this broker's store is unmounted, another one, an older copy or owned by another copy of the cluster.", gauge,
		func(s *sample) float64 { return float64(s.tier.Mismatch) }},
	{"tier_put_requests_total", "Write requests to tiered storage, including parts and retries.", counter,
		func(s *sample) float64 { return float64(s.tier.Puts) }},
	{"tier_get_requests_total", "Read requests to tiered storage, including retries.", counter,
		func(s *sample) float64 { return float64(s.tier.Gets) }},
	{"tier_list_requests_total", "List requests to tiered storage, including retries.", counter,
		func(s *sample) float64 { return float64(s.tier.Lists) }},
	{"tier_delete_requests_total", "Delete requests to tiered storage, including retries.", counter,
		func(s *sample) float64 { return float64(s.tier.Deletes) }},
	{"tier_uploaded_bytes_total", "Batch bytes sent to tiered storage.", counter,
		func(s *sample) float64 { return float64(s.tier.UploadedBytes) }},
	{"tier_downloaded_bytes_total", "Batch bytes requested from tiered storage.", counter,
		func(s *sample) float64 { return float64(s.tier.DownloadedBytes) }},
	{"tier_errors_total", "Uploads, downloads and deletions that failed after their retries.", counter,
		func(s *sample) float64 { return float64(s.tier.Errors) }},
	{"tier_corrupt_reads_total", "Downloads rejected because of a checksum mismatch.", counter,
		func(s *sample) float64 { return float64(s.tier.CorruptReads) }},
}
