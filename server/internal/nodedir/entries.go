// Package nodedir owns the directories of a node: the names in them, their lock, and how their files are written.
//
// A node has one metadata directory and one or more disks. A disk holds logs. Usually the metadata directory is also the
// first disk, and often it is the only directory.
//
//   - entries.go lists everything that a directory can hold. A new file starts with a row there.
//   - dir.go has Dir, a directory that this process has locked. Its writes fail once it is unmounted or replaced.
//   - files.go has the durable writes. Commands and metadata moves also use them on directories without a Dir.
//
// The content of each file belongs to its reader in package server, and is described in docs/internals/format/metadata.md and
// docs/internals/format/disks.md.
package nodedir

import (
	"strings"

	"ringlog/internal/base/datadir"
)

// The identity of a node and its disks.
const (
	LockName   = datadir.LockName     // locked while a process uses the directory; records a clean shutdown
	Properties = "ringlog.properties" // whose metadata this is, and the list of the node's disks
	Label      = "ringlog.disk"       // which disk of which node this is, if the node has several directories
	Medium     = "ringlog.medium"     // the directory's physical identity, which tells it from a copy
	Security   = "ringlog.security"   // the security that the node must keep
	KeyStores  = "ringlog.keystores"  // key store settings that were changed while the node ran
	Expiry     = "ringlog.expiry"     // the last trusted time, for retention
	Logs       = "logs"               // the storage engine's directory
)

// Where the logs are, and which copies of a disk may be used.
const (
	Locations  = "ringlog.locations" // the disk on which each log last lived
	Moves      = "ringlog.moves"     // requested moves of logs between disks
	EndsPrefix = "ringlog.ends-"     // with a disk's id: where its logs ended when an older copy of it appeared
	Rejected   = "ringlog.rejected"  // this copy of a disk was found to lack records
	Replace    = "ringlog.replace"   // the operator says that this empty directory replaces a lost disk
	Accept     = "ringlog.accept"    // the operator accepts the outdated copies on this disk
	Accepted   = "ringlog.accepted"  // Accept after a startup has used it; only its modification time counts
)

// The metadata, and what the node knows about other histories of it.
const (
	// Store is the metadata log of package raftctl. Longer names are copies that a recovery, rejoin or reset has set aside.
	Store            = "metadata.db"
	Rejoin           = "rejoin"            // the operator says that the next startup takes the cluster's metadata
	Conflict         = "metadata.conflict" // changes that this node has and the quorum lacks
	ConsentPrefix    = "metadata.discard-" // with the state in Conflict: the operator gives those changes up
	Replaced         = "metadata.replaced" // what the quorum's metadata has replaced, until the operator acknowledges it
	Reports          = "metadata.reports"  // the conflicts that other nodes have reported
	Lost             = "metadata.lost"     // the metadata was lost, and the new one does not protect the logs yet
	Restored         = "metadata.restored" // the metadata is a copy, whose delegation tokens are not verified yet
	NewIDPrefix      = "metadata.new-id-"  // with a cluster id that has replaced a lost one
	History          = "ringlog.history"   // the metadata history in which the disk's logs were written
	DoubtedLogs      = "doubted-logs"      // logs that may be from another history, until they match a leader's
	LeftOverLogs     = "left-over-logs"    // logs that the metadata no longer lists, for a known reason
	ForeignDeletions = "foreign-deletions" // deletions from another history, which remove no log
	UncomparedLogs   = "uncompared-logs"   // the logs may be incomplete, until all other replicas are in sync with them
)

// A move of the metadata to another directory.
const (
	Incoming   = "ringlog.incoming"    // in the target: the copy, until it is in use. With a number, an unused copy
	Moved      = "ringlog.moved"       // in the source: commits the move
	MoveBackup = "ringlog.before-move" // in the source: the metadata as of the move, which only an operator restores
	Outdated   = "ringlog.outdated"    // with a number: a Store from before a move that has turned up again; never read
)

// Release 952a6aa wrote these. They are left for a rollback, and never read.
const (
	Seal           = "ringlog.seal"
	kerberosReplay = "kerberos.replay"
	kerberosState  = "kerberos.replay.state"
)

// Unfinished is the suffix of the file that ReplaceFile writes before it renames it.
const Unfinished = ".new"

// entry is one kind of file or subdirectory.
type entry struct {
	// name ends in * if it is a prefix.
	name   string
	in     place
	writer writer
	atMove moveRule
	// counts says whether the entry keeps a directory from being taken for an empty one.
	counts content
}

type place uint8

const (
	inMetadata place = iota // the metadata directory, or a former one
	onDisks
	everywhere
)

type writer uint8

const (
	byNode     writer = iota
	byCommand         // ringlog disk or ringlog cluster, for the operator
	byOldNode         // only earlier releases
	byOutsider        // not Ringlog
)

// moveRule is what a move of the metadata does with an entry of the source. Metadata moves handle the identity and their
// own entries themselves.
type moveRule uint8

const (
	stays       moveRule = iota
	moves                // to the target
	deleted              // from the source
	staysOnDisk          // deleted unless the source remains a disk; the target has or gets its own
)

type content uint8

const (
	isData       content = iota
	isNoData             // an unformatted directory may have it
	isNoDiskData         // a new disk may have it, but a new metadata directory may not
)

// entries is searched in order. Any other name is data that stays where it is.
var entries = []entry{
	{LockName, everywhere, byNode, stays, isNoData},
	{Properties, inMetadata, byNode, stays, isData},
	{Properties + Unfinished, inMetadata, byNode, stays, isNoData},
	{Label, onDisks, byNode, stays, isData},
	{Label + Unfinished, onDisks, byNode, stays, isNoDiskData},
	{Medium, everywhere, byNode, staysOnDisk, isNoData},
	{Security, everywhere, byNode, staysOnDisk, isNoData},
	{Security + Unfinished, everywhere, byNode, stays, isNoData},
	{KeyStores, inMetadata, byNode, moves, isNoData},
	{KeyStores + Unfinished, inMetadata, byNode, deleted, isNoData},
	{Expiry, inMetadata, byNode, moves, isNoData},
	{Expiry + Unfinished, inMetadata, byNode, stays, isNoData},
	{Logs, onDisks, byNode, stays, isData},

	{Locations, everywhere, byNode, staysOnDisk, isData},
	{Moves, inMetadata, byNode, moves, isData},
	{EndsPrefix + "*", inMetadata, byNode, moves, isData},
	{Rejected, onDisks, byNode, stays, isNoDiskData},
	{Replace, everywhere, byCommand, stays, isNoData},
	{Accept, onDisks, byCommand, stays, isData},
	{Accepted, onDisks, byNode, stays, isNoDiskData},

	{Store + "*", inMetadata, byNode, moves, isData},
	{Rejoin, inMetadata, byCommand, moves, isData},
	{Conflict, inMetadata, byNode, moves, isData},
	{ConsentPrefix + "*", inMetadata, byCommand, moves, isData},
	{Replaced, inMetadata, byNode, moves, isData},
	{Reports, inMetadata, byNode, moves, isData},
	{Lost, inMetadata, byNode, moves, isData},
	{Restored, inMetadata, byNode, moves, isData},
	{NewIDPrefix + "*", inMetadata, byNode, moves, isData},
	{"metadata.*", inMetadata, byNode, moves, isData}, // unfinished writes of the above
	{History, everywhere, byNode, staysOnDisk, isData},
	{DoubtedLogs, inMetadata, byNode, moves, isData},
	{LeftOverLogs, inMetadata, byNode, moves, isData},
	{ForeignDeletions, inMetadata, byNode, moves, isData},
	{UncomparedLogs, inMetadata, byNode, moves, isData},

	{Incoming, inMetadata, byNode, stays, isNoDiskData},
	{Incoming + "-*", inMetadata, byNode, stays, isNoData},
	{Moved, inMetadata, byNode, stays, isNoData},
	{Moved + Unfinished, inMetadata, byNode, stays, isNoData},
	{MoveBackup, inMetadata, byNode, stays, isNoData},
	{Outdated + "*", inMetadata, byNode, stays, isData},

	{Seal, inMetadata, byOldNode, deleted, isData},
	{kerberosReplay, inMetadata, byOldNode, moves, isNoData},
	{kerberosState, inMetadata, byOldNode, moves, isNoData},

	// Compose files mount directories of a checkout. The file system's own entries are left to package datadir.
	{".gitkeep", everywhere, byOutsider, stays, isNoData},
	{".gitignore", everywhere, byOutsider, stays, isNoData},
	{".keep", everywhere, byOutsider, stays, isNoData},
	{".DS_Store", everywhere, byOutsider, stays, isNoData},
}

// lookUp returns the zero entry for an unknown name.
func lookUp(name string) entry {
	for _, e := range entries {
		if prefix, isPrefix := strings.CutSuffix(e.name, "*"); e.name == name || isPrefix && strings.HasPrefix(name, prefix) {
			return e
		}
	}
	return entry{}
}

// IsData reports whether a directory with this entry must not be formatted as a new node.
func IsData(name string) bool { return lookUp(name).counts != isNoData }

// IsDiskData reports whether a directory with this entry must not be formatted as a new disk.
func IsDiskData(name string) bool { return lookUp(name).counts == isData }

// MovesWithMetadata reports whether a move of the metadata takes the file to the target.
func MovesWithMetadata(name string) bool { return lookUp(name).atMove == moves }

// LeavesWithMetadata reports whether a directory that no longer has the metadata loses the file. isDisk says that the
// directory remains one of the node's disks.
func LeavesWithMetadata(name string, isDisk bool) bool {
	rule := lookUp(name).atMove
	return rule == moves || rule == deleted || rule == staysOnDisk && !isDisk
}
