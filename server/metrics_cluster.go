package server

import "ringlog/meta"

// clusterMetrics describe the whole cluster, so every node reports the same values.
var clusterMetrics = []metric{
	{"cluster_active_brokers", "Brokers that are not fenced (Kafka: ActiveBrokerCount).", gauge, countBrokers(false)},
	{"cluster_fenced_brokers", "Brokers that are down, silent or stalled (Kafka: FencedBrokerCount).", gauge, countBrokers(true)},
	{"cluster_active_controllers", "Dedicated controllers that are not fenced, whether they lead or not.", gauge, countControllers(true)},
	{"cluster_fenced_controllers", "Dedicated controllers that are down or silent.", gauge, countControllers(false)},
	{"cluster_voters", "Voters of the metadata quorum.", gauge, func(s *sample) float64 { return float64(len(s.quorum.Voters)) }},
	{"cluster_offline_partitions", "Partitions without a leader (Kafka: OfflinePartitionsCount).", gauge,
		func(s *sample) float64 { return countPartitions(s.image.Leaderless)(s) }},
	{"cluster_disputed_partitions", "Partitions with a follower that holds committed records which the leader lacks.", gauge,
		countPartitions((*meta.Partition).Disputed)},
	{"cluster_imbalanced_partitions", "Partitions not led by their first replica (Kafka: PreferredReplicaImbalanceCount).", gauge,
		countPartitions(func(p *meta.Partition) bool { return p.Leader != p.Replicas[0] })},
	{"cluster_reassigning_partitions", "Partitions that are being reassigned (Kafka: ReassigningPartitions).", gauge,
		countPartitions((*meta.Partition).Reassigning)},
	{"cluster_unclean_partitions", "Partitions that have ever had an unclean leader election.", gauge,
		countPartitions(func(p *meta.Partition) bool { return p.UncleanEpoch > 0 })},
}

func countBrokers(fenced bool) func(*sample) float64 {
	return func(s *sample) (count float64) {
		for _, b := range s.image.Brokers() {
			count += truth(b.Fenced == fenced)
		}
		return count
	}
}

func countControllers(alive bool) func(*sample) float64 {
	return func(s *sample) (count float64) {
		for _, m := range s.image.MembersWith(meta.RoleController) {
			count += truth(s.image.Alive(m.ID) == alive)
		}
		return count
	}
}

func countPartitions(match func(*meta.Partition) bool) func(*sample) float64 {
	return func(s *sample) (count float64) {
		for _, p := range s.image.Partitions() {
			count += truth(match(p))
		}
		return count
	}
}
