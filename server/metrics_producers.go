package server

var producerMetrics = []metric{
	{"producer_states", "Idempotent producers that this broker remembers, counted once per partition (Kafka: ProducerIdCount).", gauge,
		func(s *sample) float64 { return float64(s.producers.Used()) }},
	{"producer_states_limit", "Number of producer states above which this broker evicts some. It depends on the RAM and the memory setting.", gauge,
		func(s *sample) float64 { return float64(s.producers.Limit()) }},
	{"producer_state_evictions_total", "Producer states evicted before they expired. A retry from such a producer can be stored twice.", counter,
		func(s *sample) float64 { return float64(s.producers.Evictions()) }},
}
