// Package broker holds what this node does for clients, free of any protocol:
// produce, fetch, offsets, topics, configurations, producer ids. Every frontend
// calls it and no frontend's codes are known here: errors are typed sentinels,
// each frontend has a table of its own.
//
// # What is served
//
// The controller makes images of the cluster (package meta). The reconciler
// (reconcile.go) carries each image out: it creates, configures, leads and
// deletes logs, and publishes the image together with the table of open
// logs as one view. All requests read a view. So a topic is never shown before
// its logs can be written, and a topic create is answered when the view has it.
//
//	controller ──Apply(delta, image)──▶ reconciler ──Create/Lead/Configure/Delete──▶ engine
//	                                         │
//	                                         └──publish──▶ view ◀──read── every request
//
// # Files
//
//	broker, view, access, errors          Broker, its options, and what a request sees
//	reconcile, recover, backlog, offline* applying images: opening logs, and retrying those that fail
//	produce*, validation_workers          Produce, with validation and ordering; sequence, recompress, producer_ids
//	fetch*, offsets*, records             Fetch, ListOffsets and DeleteRecords
//	topics, create_partitions, *configs   topics and settings; internal_* for the internal topics
//	cluster, members, quorum, level       replication, membership and the feature level
//	elect*, handover, drain, reassign     moving leaders and replicas
//	peer_call                             the requests that brokers send each other
//	groups*, txn*, share*, dead_letters   the requests of consumer groups, transactions and queues (share groups)
//	tier*, mirror                         fetches and lookups in tiered storage; mirrored topics
//	log_dirs, log_moves, disk_recovery    disks, and moves between them
//	unlisted, repair, inspect             what operators ask about unlisted logs, repair, salvage and lag
//	host                                  creates the parts, and implements what they need from the broker
//	metadata_only                         the Broker of a dedicated controller
//
// # Parts
//
// Five packages in broker/internal each own one job and its state. None imports this package: each reads the view through
// package node, and gets the rest through the arguments of New, such as its Host interface. Callers reach them through
// [Broker.Queues], [Broker.Transactions], [Broker.Tiers], [Broker.Repair] and [Broker.LagWatch].
//
//	queue        share groups at the leader, dead letters
//	transaction  coordinators, verification, markers, hanging transactions
//	tiering      uploads, and reads below the local log
//	lagwatch     what the lag monitor samples
//	repairer     corrupt ranges, lost logs, salvage, removal of logs
//
// An exported type is defined in this package even if a part has its fields, because an alias would change its identity.
//
// # Goroutines
//
// Methods of [Broker] are safe for concurrent use. Produce and Fetch do not
// block: they run in the caller's goroutine up to the hand-over to a shard, and
// their callbacks run on the shard's thread. Only what takes long, the decompression
// of more than 64 KiB, goes on in one of a few checkers, in the order of its
// connection ([Sequence]). Apply belongs to the goroutine of
// one subscription. Everything else may wait and takes a context.
//
// This package is implementation, and can change in any release.
package broker
