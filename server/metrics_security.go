package server

var securityMetrics = []metric{
	{"security_authentication_failures_total", "Failed TLS handshakes and SASL or HTTP logins, and connections closed for not authenticating (Kafka: failed-authentication-total).", counter,
		func(s *sample) float64 { return float64(s.security.AuthenticationFailures.Load()) }},
	{"security_tls_reload_failures", "Ports whose TLS files on disk were rejected, and which still use the previous ones.", gauge,
		func(s *sample) float64 { return float64(s.rejectedTLS) }},
	{"security_denials_total", "Operations denied, counted per resource.", counter,
		func(s *sample) float64 { return float64(s.security.Denials.Load()) }},
	{"security_throttles_total", "Requests, pushes and new connections that exceeded a quota.", counter,
		func(s *sample) float64 { return float64(s.security.Throttles.Load()) }},
	{"security_throttled_seconds_total", "Time for which quotas muted connections, summed over connections (Kafka: throttle-time).", counter,
		func(s *sample) float64 {
			return float64(s.security.ThrottledMicros.Load()) / 1e6
		}},
}
