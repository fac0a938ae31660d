// Package disks inspects the data directories of brokers through the Kafka protocol.
//
// This package is implementation, and can change in any release.
package disks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// Disk is one data directory of a broker.
type Disk struct {
	Broker int32 `json:"broker"`
	// Path is the directory that holds the logs: on Ringlog a subdirectory of the entry in log.dirs.
	Path  string              `json:"path"`
	State adminwire.DiskState `json:"state"`
	// Error is why the disk is offline.
	Error string `json:"error,omitempty"`
	// TotalBytes and UsableBytes are those of the file system, or -1 if unknown.
	TotalBytes  int64 `json:"total_bytes"`
	UsableBytes int64 `json:"usable_bytes"`
	// ReservedBytes is preallocated for future records. It is nil for an offline disk and for Kafka.
	ReservedBytes *int64 `json:"reserved_bytes,omitempty"`
	// Replicas are sorted. An offline disk reports none.
	Replicas []Replica `json:"replicas,omitempty"`
	// Cordoned marks a disk that takes no new replicas.
	Cordoned bool `json:"cordoned,omitempty"`
	// Damage lists the replicas with corrupt or missing records, and those that were just repaired.
	Damage []adminwire.Damage `json:"damage,omitempty"`

	held      int // see adminwire.Disk
	firstHeld string
}

// Replica is one log on a disk.
type Replica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	OffsetLag int64  `json:"offset_lag"`
	// Future marks the copy that a move from another disk is filling.
	Future bool `json:"future,omitempty"`
	// Failed marks a log that is offline, poisoned or corrupt although its disk is online.
	Failed bool `json:"failed,omitempty"`
}

// LogBytes is the size of all replicas on the disk.
func (d *Disk) LogBytes() (bytes int64) {
	for _, r := range d.Replicas {
		bytes += r.Bytes
	}
	return bytes
}

// List returns the disks of the brokers that respond, with their replicas. The error names the other brokers.
func List(ctx context.Context, client *kgo.Client, brokers ...int32) ([]Disk, error) {
	found, errs := make([][]Disk, len(brokers)), make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, id := range brokers {
		calls.Go(func() { found[i], errs[i] = Describe(ctx, client.Broker(int(id)), id, true) })
	}
	calls.Wait()
	return slices.Concat(found...), errors.Join(errs...)
}

// Describe returns the disks of one broker in the order of its configuration. Without replicas it waits for no shard.
func Describe(ctx context.Context, broker kmsg.Requestor, id int32, withReplicas bool) ([]Disk, error) {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.UnknownTags.Set(adminwire.DiskTag, []byte{1})
	if !withReplicas {
		request.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	}
	response, err := request.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("describing the disks of broker %d: %w", id, err)
	}
	return fromResponse(id, response.Dirs), nil
}

// fromResponse also reads the responses of Kafka, which have no tag.
func fromResponse(broker int32, dirs []kmsg.DescribeLogDirsResponseDir) (disks []Disk) {
	for i := range dirs {
		dir := &dirs[i]
		// Ringlog lists a failed log after the disks, under its own directory.
		parent := slices.IndexFunc(disks, func(d Disk) bool { return d.Path == path.Dir(dir.Dir) })
		if parent >= 0 && dir.ErrorCode != 0 && len(dir.Topics) > 0 {
			disks[parent].Replicas = append(disks[parent].Replicas, replicasOf(dir)...)
			continue
		}
		detail := adminwire.Disk{State: adminwire.DiskOnline}
		if err := kerr.TypedErrorForCode(dir.ErrorCode); err != nil {
			detail = adminwire.Disk{State: adminwire.DiskOffline, Error: fmt.Sprintf("disk %s is offline: %s", dir.Dir, err.Message)}
		}
		dir.UnknownTags.Each(func(tag uint32, value []byte) {
			if tag == adminwire.DiskTag {
				_ = json.Unmarshal(value, &detail) // the error code has told the essentials
			}
		})
		disks = append(disks, Disk{broker, dir.Dir, detail.State, detail.Error, dir.TotalBytes, dir.UsableBytes, detail.ReservedBytes, replicasOf(dir), dir.IsCordoned, detail.Damage, detail.Held, detail.FirstHeld})
	}
	for _, d := range disks {
		slices.SortFunc(d.Replicas, func(a, b Replica) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return disks
}

func replicasOf(dir *kmsg.DescribeLogDirsResponseDir) (replicas []Replica) {
	for _, topic := range dir.Topics {
		for _, p := range topic.Partitions {
			replicas = append(replicas, Replica{topic.Topic, p.Partition, p.Size, p.OffsetLag, p.IsFuture, dir.ErrorCode != 0})
		}
	}
	return replicas
}
