package stalls

import (
	"slices"

	"ringlog/internal/base/stages"
)

// Description says what a cause is and what to do about it. Commands and settings are in backquotes.
type Description struct{ Name, Meaning, Remedy string }

// Descriptions is indexed by stages.Cause. The names are metric labels and JSON values.
var Descriptions = [stages.Causes]Description{
	stages.Unattributed: {"unattributed", "No measurement explains it",
		"Short waits for a CPU outside the shards, and time that a hypervisor takes, end up here. Check the load and the steal time of the host."},
	stages.Device: {"device", "The disk was writing or syncing",
		"Check what else uses the disk, including the background work listed here, and the limits of a cloud volume. `ringlog perf device` measures writes and fsyncs, at full load."},
	stages.JournalFull: {"journal-full", "The commit journal was full until a trim freed it",
		"The disk writes segments more slowly than producers fill the journal. Raise `ringlog.journal.bytes` for bursts, or add a disk."},
	stages.SegmentSpace: {"segment-space", "A segment file was being created, opened or extended",
		"The file system is slow to allocate. Check its free space, raise `segment.bytes`, and raise the limit of open files if there are many partitions."},
	stages.LogChange: {"log-change", "The log was being truncated or moved",
		"This ends with the leader change or the move. `ringlog cluster status` lists moves."},
	stages.ShardBlocked: {"shard-blocked", "The shard's thread was in a page fault or a system call",
		"Check for swapping, memory pressure and a frozen file system. A new virtual machine is slow to provide memory on first use."},
	stages.ShardBusy: {"shard-busy", "The shard's thread was doing other work",
		"Send larger batches (`linger.ms`), or raise `shards`."},
	stages.CPU: {"cpu", "A thread was ready and had no CPU, or the process was paused",
		"Give the broker more CPUs, or move other processes away. Long pauses come from a suspended process or virtual machine."},
	stages.Throttled: {"cpu-throttled", "The CPU quota of the broker's cgroup was used up",
		"Raise or remove the container's CPU limit."},
	stages.GC: {"gc", "Go's garbage collector was running",
		"Raise `memory`, and unset `GOGC` and `GOMEMLIMIT` if they are low. Many partitions and connections lengthen each collection."},
	stages.Memory: {"memory", "The request waited for buffer memory",
		"Raise `memory`, or lower `max.request.size` and the requests in flight of the producers."},
	stages.Quota: {"quota", "The client was over its quota",
		"`ringlog quota list` shows the quotas. Raise the client's, or slow the client down."},
	stages.Follower: {"follower", "An in-sync follower had not stored the records yet",
		"Check that broker's disk, CPU and network. Its own stalls often show which."},
	stages.Socket: {"client-socket", "The client was slow to send the request or to read responses",
		"Check the client's CPU and garbage collection, and the network to it."},
	stages.EarlierRequest: {"earlier-request", "The request waited for an earlier one on its connection",
		"Responses leave in order. Remove the other causes, or give latency-sensitive producers a client of their own."},
	stages.Decompression: {"decompression", "Compressed batches were being validated",
		"Give the broker more CPUs, or use a cheaper codec such as lz4 or zstd."},
	stages.Coordinator: {"txn-coordinator", "The transaction coordinator was confirming the partition",
		"This happens once for each partition of a transaction. Check the leaders of `__transaction_state`, or use fewer, longer transactions."},
}

// WorkNames is indexed by stages.Work. The names are metric labels and JSON values.
var WorkNames = [stages.Works]string{
	stages.Trim: "journal-trim", stages.Deletion: "deletion", stages.Compaction: "compaction", stages.ColdRead: "cold-reads",
	stages.Upload: "uploads", stages.Scrub: "scrub", stages.DiskMove: "disk-move", stages.Preallocation: "preallocation",
}

// Describe finds a cause by name. One that a later release has added has only its name.
func Describe(name string) Description {
	for _, d := range Descriptions {
		if d.Name == name {
			return d
		}
	}
	return Description{Name: name}
}

// Remedy is the advice for a cause.
type Remedy struct {
	Cause   string `json:"cause"`
	Meaning string `json:"meaning"`
	Advice  string `json:"advice"`
}

// remedyShareMin is the part of the time from which a cause gets advice.
const remedyShareMin = 0.1

// Remedies returns the advice for the main causes of all slow requests, and for that of the longest.
func (r Report) Remedies() []Remedy {
	shares, remedies := map[string]float64{}, []Remedy{}
	for _, share := range r.Causes {
		shares[share.Cause] += share.Share
	}
	causes := r.Causes
	if len(r.Stalls) > 0 && len(r.Stalls[0].Causes) > 0 {
		shares[r.Stalls[0].Causes[0].Cause] = 1
		causes = slices.Concat(causes, r.Stalls[0].Causes[:1]) // a pause is not in r.Causes
	}
	for _, share := range causes {
		if d := Describe(share.Cause); shares[d.Name] >= remedyShareMin && d.Remedy != "" {
			remedies, shares[d.Name] = append(remedies, Remedy{d.Name, d.Meaning, d.Remedy}), 0
		}
	}
	return remedies
}
