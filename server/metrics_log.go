package server

var logMetrics = []metric{
	{"log_lines_dropped_total", "Lines of the broker's log that were dropped because standard error was blocked or failed.", counter,
		func(s *sample) float64 { return float64(s.logDropped) }},
	{"security_audit_entries_dropped_total", "Entries that were dropped because the audit log file was blocked or failed.", counter,
		func(s *sample) float64 { return float64(s.auditDropped) }},
}
