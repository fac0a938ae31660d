package kafka

import "time"

// ByAPI calls each for every API that is served, in the order of their keys.
func (m *Metrics) ByAPI(each func(name string, requests, errors int64, took Latencies)) {
	for key, row := range registry {
		if row != nil {
			each(row.key.Name(), m.Requests[key].Load(), m.Errors[key].Load(), m.latencies[key].read())
		}
	}
}

// Observe counts a request of another frontend under the key of the equivalent API.
func (m *Metrics) Observe(key int16, took time.Duration, failed bool) {
	m.Requests[key].Add(1)
	m.latencies[key].count(took)
	if failed {
		m.Errors[key].Add(1)
	}
}
