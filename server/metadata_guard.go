package server

// Backups and lost disks can give a cluster two histories of its metadata. Then a topic that one side has deleted may have
// acknowledged records on the other, and a revoked password may work again. metadataGuard keeps a change of history from
// silently losing either:
//
//   - Before the node's metadata is replaced, it compares both sides and may wait for the operator (rejoin.go,
//     metadata_conflict.go, metadata_hold.go, metadata_reports.go, metadata_replaced.go).
//   - It records what the old metadata knew about the logs (doubted_logs.go, foreign_deletions.go, left_over_logs.go,
//     retired_logs.go). docs/internals/recovery.md has a table of these conditions.
//   - It repairs access after a loss or a restore (kept_logs.go, restored_tokens.go).
//   - It tells the operator what a waiting startup waits for (startup_wait.go).
//
// Its files are durable before the evidence for them is replaced. The exception is the list of left-over logs, without
// which status is only more urgent.

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/cluster"
	"ringlog/frontend/kafka"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

type metadataGuard struct {
	config   *resolved
	life     *lifetime
	found    *findings
	identity *identity
	registry prometheus.Registerer
	// listenForStatus opens the client ports of a node that waits, for status requests only.
	listenForStatus func(context.Context, *meta.Image, kafka.Options) (listenerGroup, error)

	// Startup sets these as it opens them.
	dir        *nodedir.Dir
	cluster    *cluster.Node // nil on a standalone broker
	controller *raftctl.Controller

	hold     hold
	wait     startupWait
	replaced replaced

	doubted  doubtedLogs
	foreign  foreignSet
	leftOver leftOverLogs
}
