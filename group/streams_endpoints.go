package group

import (
	"math"
	"slices"

	"ringlog/group/streams"
)

// StreamsEndpointPartitions lists the input partitions of one member's tasks, for routing interactive queries.
type StreamsEndpointPartitions struct {
	Endpoint        StreamsEndpoint
	Active, Standby []NamedPartitions
}

// endpointsEpoch identifies the result of endpoints. Clients only echo it. Unlike a counter, a hash means the same
// to the next coordinator without being stored.
func (g *streamsGroup) endpointsEpoch() int32 {
	if g.endpointsHash == 0 {
		return 0
	}
	return int32((g.endpointsHash+g.topicsHash)%math.MaxInt32) + 1
}

func (g *streamsGroup) endpoints() []StreamsEndpointPartitions {
	list := []StreamsEndpointPartitions{}
	for _, member := range g.order {
		if member.Endpoint != nil {
			list = append(list, StreamsEndpointPartitions{*member.Endpoint, g.inputsOf(member.assigned.Active), g.inputsOf(member.assigned.Standby)})
		}
	}
	return list
}

func (g *streamsGroup) inputsOf(tasks streams.Tasks) (inputs []NamedPartitions) {
	for id, partitions := range tasks.BySubtopology() {
		sub, _ := g.resolved.Find(id)
		for _, topic := range sortedNames(sub.Inputs()) {
			if end, _ := slices.BinarySearch(partitions, g.machine.partitionCount(topic)); end > 0 {
				inputs = append(inputs, NamedPartitions{Topic: topic, Partitions: partitions[:end]})
			}
		}
	}
	return inputs
}
