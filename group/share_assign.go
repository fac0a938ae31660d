package group

// Any member may fetch from any partition of its topics, and the more partitions it has, the less it is idle. Ringlog's
// own workers therefore get all. A Kafka client, however, keeps a fetch open at each of its leaders, and would lock
// records at all of them that it cannot begin. It gets an even share of each topic, which decides its leaders, and the
// other partitions of those leaders.

import (
	"encoding/binary"
	"hash"
	"slices"
	"strings"

	"ringlog/group/share"
	"ringlog/meta"
)

// ignoresAssignment reports whether the member fetches from all partitions in any case. The others cover all
// partitions without it.
func (member *shareMember) ignoresAssignment() bool {
	return strings.HasPrefix(member.id, share.ProxyMemberPrefix) || strings.HasPrefix(member.id, share.WorkerMemberPrefix)
}

func (g *shareGroup) assignment(member *shareMember) (named []NamedPartitions) {
	var topics []*meta.Topic
	for _, name := range member.names {
		if topic, ok := g.machine.image.Topic(name); ok {
			topics = append(topics, topic)
		}
	}
	all, leaders := member.allPartitions || member.ignoresAssignment(), map[int32]bool{}
	for i := 0; i < len(topics) && !all; i++ {
		first, end := g.evenShare(member, topics[i])
		for p := first; p < end; p++ {
			leaders[topics[i].Partitions[p].Leader] = true
		}
	}
	for _, topic := range topics {
		own := NamedPartitions{Topic: topic.Name, ID: topic.ID}
		for p := range topic.Partitions {
			if all || leaders[topic.Partitions[p].Leader] {
				own.Partitions = append(own.Partitions, int32(p))
			}
		}
		named = append(named, own)
	}
	return named
}

// evenShare divides a topic into equal intervals, one per subscriber, and returns the partitions that overlap the
// member's. Every partition then has the same share of the workers, and a change moves few of them.
func (g *shareGroup) evenShare(member *shareMember, topic *meta.Topic) (first, end int) {
	subscribers := slices.DeleteFunc(slices.Clone(g.subscriptions()[topic.Name]), (*shareMember).ignoresAssignment)
	rank, _ := slices.BinarySearchFunc(subscribers, member, compareShareMembers)
	count := len(topic.Partitions)
	return rank * count / len(subscribers), ((rank+1)*count + len(subscribers) - 1) / len(subscribers)
}

func hashLeaders(h hash.Hash, topic *meta.Topic) {
	var leader [4]byte
	for p := range topic.Partitions {
		binary.BigEndian.PutUint32(leader[:], uint32(topic.Partitions[p].Leader))
		h.Write(leader[:])
	}
}
