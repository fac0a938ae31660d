// Package server assembles a node from its parts: a Config goes in, and a running broker or dedicated controller comes out.
// It is the only package, apart from the command and the simulations, that knows all the others. Those know each other
// only through interfaces that they declare and that are connected here.
//
// # Startup and shutdown
//
// start.go has the steps of startup as one table, in six phases: inspect, find the cluster, open storage and the quorum,
// judge the logs, register, and serve. It says what each phase may erase, and where a new check belongs. A step that fails
// stops what has started, so that a failed Start leaves nothing behind but files. Shutdown, in server.go, stops the parts
// in roughly the opposite order. Crash, in crash.go, first cuts the connections and halts the engine.
//
// Most of startup exists because a node may come back with less than it had: an unmounted disk, an older copy, or restored
// metadata. Four owners deal with that, and none of them holds the Server:
//
//	nodedir        what a directory can hold, its lock, and the durable writes     internal/nodedir/entries.go
//	findings       what startup has concluded about the last run                   findings.go
//	diskSet        which disks, and which logs on them, may serve                  disks.go, disk_*.go
//	metadataGuard  conflicts with the quorum, and logs of other histories          metadata_guard.go lists its files
//
// docs/operating/fault-model.md says which faults they must survive or detect.
//
// # Other files
//
//	Settings            config.go, settings.go, set.go, sources.go, environment*.go, kafka_*.go, warnings.go
//	Identity            identity*.go, directories.go, kept_disks.go, level.go
//	Metadata moves      metadata_move*.go, which run before the first phase
//	Offline commands    inspect.go, disk_layout.go, disk_inspect.go, recover_cluster.go, metadata_reset.go
//	Clusters            cluster*.go, roles.go, dedicated_controller.go, controller_endpoint.go
//	Ports               listeners.go, frontends.go, network.go, native.go, http_frontend.go
//	Security            security*.go, kept_security.go, certificates.go, admin_security.go
//	Resources           memory.go, pools.go, descriptors*.go, shards.go, affinity.go
//	Monitoring          health.go, problems.go, metrics*.go, resources.go, console.go
//	Container image     image*.go
//
// # Goroutines
//
// Start runs the steps on the caller's goroutine. Background tasks run in lifetime.background, for which Shutdown waits.
// Those that touch a disk which may hang are the exception: Shutdown waits for them briefly or not at all.
package server
