package lab

// OMB starts clients for every topic and spreads them over many hosts. Here they share one process, so
// their number and their buffers are bounded. The topics, the partitions and the rate stay as the file has them.

import "fmt"

const (
	// ombClientsMax bounds the producers, and the consumers of all groups. At three to five connections
	// per client, both together stay below a broker's default max.connections.
	ombClientsMax = 1000
	// allBuffersBytes bounds the buffers of all producers together.
	allBuffersBytes = 256 << 20
	// bufferedRecordBytes is about what the generator and the client keep for a record besides its value.
	bufferedRecordBytes = 256
)

func (f *ombFile) producers(w Workload) int {
	return f.clients("producersPerTopic", "producers", w.topicCount(), f.producersPerTopic, ombClientsMax)
}

// consumers returns the number in each group.
func (f *ombFile) consumers(w Workload) int {
	if f.consumersPerTopic > w.Partitions {
		f.caveat("consumerPerSubscription", "consumers", "consumers that would get no partition are not started")
	}
	perTopic := max(1, min(f.consumersPerTopic, w.Partitions))
	return f.clients("consumerPerSubscription", "consumers", w.topicCount(), perTopic, ombClientsMax/w.Groups)
}

// clients returns a number within limit that loads the topics evenly. The count for a single topic may
// exceed the limit, because such a file is about the number of clients.
func (f *ombFile) clients(name, key string, topics, perTopic, limit int) int {
	wanted, limit := topics*perTopic, max(limit, perTopic)
	if wanted <= limit {
		return wanted
	}
	started := limit / topics * topics
	if started == 0 {
		topicsEach := (topics-1)/limit + 1
		started = (topics-1)/topicsEach + 1
	}
	f.caveat(name, key, fmt.Sprintf("%d %s divide the %d topics, instead of %d, to bound the connections from one process; --set %[2]s=N starts more",
		started, key, topics, wanted))
	return started
}

// stockDepth is the number of batches that fit into a producer's buffer.
func (w Workload) stockDepth() int {
	buffer := min(producerBufferBytes, allBuffersBytes/max(1, w.Producers))
	size := w.middleRecordBytes()
	batch := w.batchRecords(size) * (size + bufferedRecordBytes)
	return min(max(1, buffer/max(1, batch)), depthMax)
}
