// Package mirror copies topics from another Kafka-protocol cluster at the same offsets, and promotes them.
//
// Every broker runs a Service, which has one link for each mirror:
//
//	metadata image ─▶ link ─▶ one fetcher per source broker ─▶ broker.MirrorLog
//	                   └─▶ on the live broker with the lowest id: topics, settings and group offsets
//
// A partition's leader copies it, and keeps in meta.MirrorPartition what the log cannot hold. The decisions that
// protect data are pure functions: copy.go for batches, verify.go for the source's history, audit.go for missed
// tombstones, and cutover.go for a promotion. See docs/operating/mirroring.md.
//
// This package is implementation, and can change in any release.
package mirror
