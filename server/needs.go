package server

import (
	"path/filepath"
	"strings"

	"ringlog/engine"
	"ringlog/engine/plan"
	"ringlog/server/internal/nodedir"
)

// Needs is what a broker takes of its machine with a configuration; `ringlog doctor` holds it
// against what there is. A dedicated controller has no memory budget, journal, shards or client listener.
type Needs struct {
	// LogsDir is the storage engine's directory.
	LogsDir string
	// MemoryBytes is the budget of data in memory; the Go heap comes on top.
	MemoryBytes int64
	// JournalBytes is what the commit journals of all shards take of the disk.
	JournalBytes int64
	// Files is how many descriptors it may come to; with less than FilesMin clients wait
	// before max.connections is reached.
	Files, FilesMin int64
	// Threads are busy ones: shards and event loops.
	Threads int
	// Shards is the number of storage engine threads.
	Shards int
	// Listen and Advertised are host:port; Advertised is "" when it is where the broker listens.
	Listen, Advertised string
	// NeedsTLS and NeedsSASL say what a client needs at Listen.
	NeedsTLS, NeedsSASL bool
	// PeerCertificateFault is why other brokers reject this one's certificate, and PeerCertificateRisk why they might.
	PeerCertificateFault, PeerCertificateRisk string
}

// Needs returns what a configuration takes whose defaults are filled in. The error joins all
// that is wrong with it.
func (c *Config) Needs() (Needs, error) {
	r, err := c.resolve()
	if err != nil {
		return Needs{}, err
	}
	reserved, connections := int64(r.reservedDescriptors()), r.integer("max.connections")
	n := Needs{
		LogsDir:      LogsDirectory(r.LogDirs[0]),
		MemoryBytes:  r.MemoryBytes,
		JournalBytes: r.allJournalBytes(),
		Files:        reserved + segmentFilesMax + connections,
		FilesMin:     reserved + segmentFilesMin + connections,
		Threads:      r.busyThreads(),
		Shards:       r.Shards,
		Listen:       r.listen.String(),
		NeedsTLS:     strings.HasSuffix(r.protocol, "SSL"),
		NeedsSASL:    strings.HasPrefix(r.protocol, "SASL_"),
	}
	if r.isController() {
		n = Needs{LogsDir: n.LogsDir}
	}
	if r.advertised != (address{}) {
		n.Advertised = r.advertise(r.listen).String()
	}
	certain, possible := r.peerDefects()
	if certain != nil {
		n.PeerCertificateFault = certain.Error()
	}
	if possible != nil {
		n.PeerCertificateRisk = possible.Error()
	}
	return n, nil
}

// KeptFreeBytes is how much of a disk of so many bytes is kept free.
func (c *Config) KeptFreeBytes(diskBytes int64) int64 {
	if c.isController() {
		return 0
	}
	switch c.DiskFreeBytesMin {
	case DiskFreeOff:
		return 0
	case engine.FreeBytesDefault:
		return plan.FreeBytesMin(diskBytes)
	}
	return c.DiskFreeBytesMin
}

// LogsDirectory is the storage engine's part of a data directory.
func LogsDirectory(dataDir string) string { return filepath.Join(dataDir, nodedir.Logs) }
