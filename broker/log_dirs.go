package broker

import (
	"context"
	"errors"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/internal/adminwire"
)

// LogDir is one disk of this broker, and what its logs take.
type LogDir struct {
	Path string
	// TotalBytes and UsableBytes are those of the file system, -1 when they are not known.
	TotalBytes  int64
	UsableBytes int64
	// Logs are in the order in which they were asked for. An offline disk has none.
	Logs []LogSize
	// Err is why the disk is offline, or nil.
	Err error
	// Full is set while the disk rejects appends that need new space.
	Full bool
	// Cordoned is set if cordoned.log.dirs names the disk.
	Cordoned bool
	// Held lists the logs that have data on a cordoned disk. Unlike Logs it includes orphans, duplicates, salvage,
	// logs that are being created, and what interrupted moves have left. It is set only if all partitions are described.
	Held []engine.LogID
	// Damage lists the replicas with corrupt or missing records. It is set only if all partitions are described.
	Damage []adminwire.Damage
	// ReservedBytes is preallocated for future records.
	ReservedBytes int64
}

// Entry returns the absolute path of the disk's entry in log.dirs. Path is its subdirectory for logs.
func (d *LogDir) Entry() string {
	if filepath.Base(d.Path) == "logs" {
		return filepath.Dir(d.Path)
	}
	return d.Path
}

// LogSize is what one log takes.
type LogSize struct {
	Topic     string
	Partition int32
	Bytes     int64 // of all segments, without prepared space
	OffsetLag int64 // how far the log's end lies behind the high watermark
	// Err is why the log is offline, takes no records or has some that are damaged; nil for a log that is whole. Path is then the
	// directory of its files, which are all that is wrong.
	Err  error
	Path string
	// Future marks the copy that a move from another disk is filling.
	Future bool
}

// PartitionName names a partition.
type PartitionName struct {
	Topic     string
	Partition int32
}

// emptyLogDirs describes the disks without their logs.
func (b *Broker) emptyLogDirs() (dirs []LogDir) {
	for _, disk := range b.node.Disks() {
		dir := LogDir{Path: disk.Directory, TotalBytes: -1, UsableBytes: -1, Err: disk.Err, Full: disk.Full, Cordoned: disk.Cordoned, ReservedBytes: disk.ReservedBytes}
		if disk.Err == nil && disk.TotalBytes > 0 {
			dir.TotalBytes, dir.UsableBytes = disk.TotalBytes, disk.FreeBytes
		}
		dirs = append(dirs, dir)
	}
	if len(dirs) > 1 {
		return dirs
	}
	if dirs[0].Path = b.options.LogDir; b.options.DiskSpace != nil { // the engine may not measure its only disk
		if total, usable, err := b.options.DiskSpace(); err == nil {
			dirs[0].TotalBytes, dirs[0].UsableBytes = total, usable
		} else {
			b.node.LimitedLogger.Warn("cannot determine free space in the data directory", "error", err)
		}
	}
	return dirs
}

// LogDirs describes each disk with those of the partitions that have a log there; nil
// is all. Each log's shard is asked, so that the sizes are what is stored at this moment.
func (b *Broker) LogDirs(ctx context.Context, partitions []PartitionName) ([]LogDir, error) {
	all := partitions == nil
	if all {
		partitions = b.allPartitions()
	}
	moves := b.diskMoves() // first, so that a log is never missing from both its move and its target
	sizes := make([]*placedLog, len(partitions))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(logChangesParallel)
	for i := range partitions {
		group.Go(func() (err error) {
			sizes[i], err = b.logSize(ctx, partitions[i])
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	dirs := b.emptyLogDirs() // last, so that a disk that failed meanwhile does not look empty
	for i := range dirs {
		if all && dirs[i].Cordoned {
			dirs[i].Held = b.heldOn(i)
		}
	}
	if all {
		b.placeDamage(dirs)
	}
	for _, size := range sizes {
		if size == nil {
			continue
		}
		disk := b.node.DiskOf(size.id)
		if move, ok := moves[size.id]; ok && move.To != disk && dirs[move.To].Err == nil {
			future := LogSize{Topic: size.Topic, Partition: size.Partition, Bytes: move.CopiedBytes, OffsetLag: move.OffsetLag, Future: true}
			dirs[move.To].Logs = append(dirs[move.To].Logs, future)
		}
		dir := &dirs[disk]
		if size.Err != nil {
			size.Path = filepath.Join(dir.Path, size.id.String())
		}
		if dir.Err == nil {
			dir.Logs = append(dir.Logs, size.LogSize)
		}
	}
	return dirs, nil
}

// placeDamage sets LogDir.Damage. A replacement that has no log yet is listed with the first disk.
func (b *Broker) placeDamage(dirs []LogDir) {
	for _, d := range b.repair.Damage.List() {
		if _, p, err := node.FindPartition(b.Image(), d.Topic, d.Partition); err == nil {
			dir := &dirs[b.node.DiskOf(b.node.LogID(p))]
			dir.Damage = append(dir.Damage, d)
		}
	}
}

// heldOn returns LogDir.Held for the disk with that index.
func (b *Broker) heldOn(index int) []engine.LogID {
	if b.node.RealEngine == nil {
		return nil
	}
	held := b.node.RealEngine.LogsOn(index)
	for _, id := range b.repair.Salvage.Store.LogsOn(index) {
		held = append(held, engine.LogID(id))
	}
	return held
}

// placedLog is a LogSize with the id that finds its disk.
type placedLog struct {
	LogSize
	id engine.LogID
}

// allPartitions names all partitions, those without a log here included.
func (b *Broker) allPartitions() []PartitionName {
	image := b.Image()
	names := make([]PartitionName, 0, image.PartitionCount())
	for topic, p := range image.Partitions() {
		names = append(names, PartitionName{topic.Name, p.ID})
	}
	return names
}

// logSize returns nil when the partition has no log on an online disk here.
func (b *Broker) logSize(ctx context.Context, name PartitionName) (*placedLog, error) {
	topic, err := b.Topic([]byte(name.Topic))
	if err != nil {
		return nil, nil // unknown here: it is left out
	}
	partition, ok := topic.Partition(name.Partition)
	if !ok {
		return nil, nil
	}
	size := &placedLog{LogSize{Topic: name.Topic, Partition: name.Partition}, b.node.LogID(partition)}
	if at := &topic.Logs()[name.Partition]; at.Log == nil {
		if size.Err = at.Err; size.Err == nil || errors.Is(size.Err, engine.ErrDiskOffline) {
			return nil, nil
		}
		return size, nil
	}
	ctx, cancel := b.untilStalled(ctx, size.id)
	defer cancel()
	var status engine.LogStatus
	if err = ctx.Err(); err == nil {
		status, err = b.engine.Status(ctx, size.id)
	}
	if errors.Is(context.Cause(ctx), errDiskStalled) { // its shard may be blocked
		size.Bytes = topic.Logs()[name.Partition].Log.Usage().StoredBytes
		return size, nil
	}
	if err != nil {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, nil // deleted meanwhile, or its disk is offline
	}
	size.Bytes, size.Err = status.Bytes, status.Err
	committed := status.Frontiers.HighWatermark
	if role := topic.Logs()[name.Partition].Log.State().Role; role.Kind == engine.RoleFollower {
		committed = role.Limit
	}
	size.OffsetLag = max(committed-status.Frontiers.Next, 0)
	return size, nil
}
