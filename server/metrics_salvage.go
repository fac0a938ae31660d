package server

var salvageMetrics = []metric{
	{"salvage_bytes", "Size of this broker's salvage entries.", gauge,
		func(s *sample) float64 { return float64(s.salvage.Bytes) }},
	{"salvage_entries", "Salvage entries of this broker, including accepted and replayed ones.", gauge,
		func(s *sample) float64 { return float64(len(s.salvage.Entries)) }},
	{"salvage_unresolved_records", "Records that this broker set aside without an operator's consent, and that were neither replayed nor dropped.", gauge,
		func(s *sample) float64 { return float64(s.salvage.Counts().Unresolved.Records) }},
	{"salvage_evictions_total", "Salvage entries evicted because of their age, the size limit or low disk space.", counter,
		func(s *sample) float64 { return float64(s.salvage.Evicted) }},
}
