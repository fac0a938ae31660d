package server

import (
	"sync"
	"sync/atomic"
	"time"

	"ringlog/net/stream"
	"ringlog/replication"
)

const (
	// descriptorsReserved are the least file descriptors for everything but segments and
	// clients: metadata, rings, listeners, pipes, the admin server, the log.
	descriptorsReserved = 256
	segmentFilesMax     = 4096
	segmentFilesMin     = 64
	// descriptorsAhead is how many the engine leaves for clients that have yet to connect.
	descriptorsAhead = 32
	// descriptorsInterval is how long a division of the descriptors holds.
	descriptorsInterval = 50 * time.Millisecond
	// waitNotice is how long health reports that a connection has waited, and how often the log says it.
	waitNotice = 30 * time.Second
)

// shareDescriptors says how many segment files may be open when the process may have limit
// descriptors and up to connections clients; enough is false when
// clients at that number would leave the engine without.
func shareDescriptors(limit uint64, reserved, connections int) (segmentFiles int, enough bool) {
	left := int64(min(limit, 1<<31)) - int64(reserved) - int64(connections)
	return int(min(max(left, segmentFilesMin), segmentFilesMax)), left >= segmentFilesMin
}

// reservedDescriptors grows with the shards, event loops and disks, and by what a cluster and tiered storage connect to.
func (r *resolved) reservedDescriptors() int {
	const base, perShard, perLoop, perService = 192, 8, 5, 64
	const perDisk = 32 // buffered writes that wait for write-back: writeBacksMax in engine/disk/internal/system
	reserved := base + perShard*r.Shards + perLoop*(r.busyThreads()-r.Shards)*max(len(r.listeners), 1)
	reserved += perDisk * len(r.LogDirs)
	if r.peering != nil {
		reserved += perService
	}
	if r.value("ringlog.remote.url") != "" {
		reserved += perService
	}
	return max(reserved, descriptorsReserved)
}

// segmentFiles shares out the process's descriptors and warns when they are few.
func (s *Server) segmentFiles() int {
	limit, known := descriptorLimit()
	if !known {
		return segmentFilesMax
	}
	reserved, connections := s.config.reservedDescriptors(), int(s.config.integer("max.connections"))
	files, enough := shareDescriptors(limit, reserved, connections)
	if !enough {
		s.config.Logger.Warn("the limit of open files is low: new connections will wait before max.connections is reached", "limit", limit,
			"max.connections", connections, "recommended", reserved+segmentFilesMax+connections)
	}
	return files
}

// segmentFilesLimit is how many segment files busy logs may keep open, or 0 if the descriptor
// limit is unknown. Up to a quarter of the descriptors is left for connections.
func (s *Server) segmentFilesLimit() int {
	limit, known := descriptorLimit()
	if !known {
		return 0
	}
	total := int(min(limit, 1<<30))
	return max(total-s.config.reservedDescriptors()-min(int(s.config.integer("max.connections")), total/4), segmentFilesMin)
}

// descriptorUse is what decides how descriptors are divided between clients and segment files.
type descriptorUse struct {
	limit, reserved       int
	connectionsMax        int
	shards, logs, members int
	segmentFiles, links   int // open now
}

// descriptorShares is such a division. Each side may use what the other does not, beyond the other's guarantee.
type descriptorShares struct {
	shared   int // for both
	segments int // guaranteed
	clients  int // allowed now
}

func (u descriptorUse) divide() (d descriptorShares) {
	const perMember, membersReserved, perShard = 6, 5, 20
	single := 2 * max(u.members-1, 0) // links with one replication worker, which the reserve includes
	links := max(single*min(u.shards, replication.WorkersMax), u.links, single) - single
	d.shared = u.limit - min(u.reserved+links+perMember*max(u.members-membersReserved, 0), u.limit/2)
	least := max(segmentFilesMin, perShard*u.shards)
	d.segments = min(least+2*u.logs, d.shared/3)
	if left := d.shared - u.connectionsMax; left >= least { // a max.connections that fits is reached
		d.segments = min(d.segments, left)
	}
	d.segments = max(d.segments, least)
	d.clients = max(d.shared-max(d.segments, u.segmentFiles), u.limit/8)
	return d
}

// descriptorBudget keeps the clients of all listeners from taking the descriptors that the rest of the broker needs.
type descriptorBudget struct {
	connectionsMax atomic.Int64 // the dynamic max.connections, or 0
	serving        atomic.Bool  // the engine and the controller are open
	clients        atomic.Pointer[stream.Metrics]
	shares         atomic.Pointer[descriptorShares] // nil until a client connects
	waitedAt       atomic.Pointer[time.Time]

	mu                sync.Mutex
	dividedAt, saidAt time.Time
}

// hasRoomForClient implements stream.Options.HasRoom. It reads the limit again, which prlimit may have raised.
func (s *Server) hasRoomForClient(clients *stream.Metrics) bool {
	b, now := &s.descriptors, time.Now()
	limit, known := descriptorLimit()
	if !known {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.dividedAt) >= descriptorsInterval {
		b.dividedAt = now
		b.clients.Store(clients)
		b.shares.Store(new(s.descriptorUse(limit).divide()))
	}
	open := int(clients.ConnectionsOpen.Load())
	if open < b.shares.Load().clients {
		return true
	}
	if b.waitedAt.Store(&now); now.Sub(b.saidAt) >= waitNotice {
		b.saidAt = now
		s.config.Logger.Warn("new connections wait: the remaining file descriptors are reserved for storage and replication; raise the limit of open files",
			"connections", open, "limit", limit)
	}
	return false
}

func (s *Server) descriptorUse(limit uint64) descriptorUse {
	u := descriptorUse{limit: int(min(limit, 1<<30)), reserved: s.config.reservedDescriptors(), shards: s.config.Shards,
		connectionsMax: int(s.descriptors.connectionsMax.Load())}
	if u.connectionsMax == 0 {
		u.connectionsMax = int(s.config.integer("max.connections"))
	}
	if s.descriptors.serving.Load() {
		logs := s.engine.Metrics()
		u.logs, u.segmentFiles, u.members = int(logs.Logs), int(logs.FilesOpen), len(s.controller.Image().Members())
		u.links = s.broker.ReplicationLinks()
	}
	return u
}

// segmentFilesAllowed implements engine.Options.FilesOpenAllowed.
func (b *descriptorBudget) segmentFilesAllowed() int {
	shares := b.shares.Load()
	if shares == nil {
		return 0
	}
	return max(shares.shared-int(b.clients.Load().ConnectionsOpen.Load())-descriptorsAhead, shares.segments)
}

// connectionsWait reports whether a new connection is waiting for a descriptor, or recently has.
func (b *descriptorBudget) connectionsWait() bool {
	at := b.waitedAt.Load()
	return at != nil && time.Since(*at) < waitNotice
}
