package server

var expiryMetrics = []metric{
	{"clock_offset_seconds", "How far this broker's clock is ahead of the time that the cluster agrees on; negative if behind.", gauge,
		func(s *sample) float64 { return float64(s.expiry.OffsetMillis) / 1000 }},
	{"expiry_paused", "1 while this broker deletes nothing by age; `ringlog cluster expiry` says why.", gauge,
		func(s *sample) float64 {
			if s.expiry.Paused != "" {
				return 1
			}
			return 0
		}},
}
