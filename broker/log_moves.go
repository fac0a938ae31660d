package broker

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
)

// Errors of MoveLog.
var (
	// ErrUnknownLogDir is returned for a path that is none of this broker's log directories.
	ErrUnknownLogDir = errors.New("broker: no such log directory")
	// ErrNoReplica is returned for a partition that has no replica on this broker, or none yet.
	ErrNoReplica = errors.New("broker: no replica of the partition on this broker")
)

const (
	cordonSetting = "cordoned.log.dirs"
	// preferencesMax bounds the directories remembered for replicas that do not exist yet.
	preferencesMax = 100_000
)

// diskPreferences has the disks that were requested for replicas that do not exist yet. As in Kafka, it is not stored.
type diskPreferences struct {
	mu    sync.Mutex
	disks map[string]int // by the log's label
}

func (p *diskPreferences) set(name PartitionName, disk int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.disks == nil || len(p.disks) >= preferencesMax { // a replica that is created elsewhere can still be moved
		p.disks = make(map[string]int)
	}
	if len(name.Topic) <= meta.TopicNameBytesMax {
		p.disks[name.Topic+"-"+strconv.Itoa(int(name.Partition))] = disk
	}
}

func (p *diskPreferences) take(label string) (disk int, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	disk, ok = p.disks[label]
	delete(p.disks, label)
	return disk, ok
}

// findDisk returns the disk that path names, either as LogDir.Path or as LogDir.Entry.
func (b *Broker) findDisk(path string) (engine.DiskStatus, bool) {
	disks := b.node.Disks()
	if len(disks) == 1 {
		disks[0].Directory = b.options.LogDir
	}
	at := slices.IndexFunc(disks, func(d engine.DiskStatus) bool { return d.Directory == path })
	if at < 0 {
		at = slices.IndexFunc(disks, func(d engine.DiskStatus) bool { return filepath.Dir(d.Directory) == path })
	}
	if at < 0 {
		return engine.DiskStatus{}, false
	}
	return disks[at], true
}

// MoveLog starts to move this broker's replica of a partition to a log directory, in place of any move in progress.
// Naming its current directory cancels. If there is no replica, the error says so, and one that is created later
// goes to that directory.
func (b *Broker) MoveLog(name PartitionName, dir string) error {
	target, found := b.findDisk(dir)
	if !found {
		return fmt.Errorf("%w: %q", ErrUnknownLogDir, dir)
	}
	if target.Err != nil {
		return target.Err
	}
	log, err := b.localReplica(name)
	if log == nil || log.Disk() != target.Index {
		if target.Cordoned {
			return fmt.Errorf("%w: log directory %s is cordoned", meta.ErrInvalidReplicaAssignment, dir)
		}
		if target.Full && log != nil {
			return fmt.Errorf("%w: log directory %s is full", ErrNoSpace, dir)
		}
	}
	if b.node.RealEngine == nil || errors.Is(err, ErrLogOffline) {
		return err
	}
	if err != nil {
		b.preferredDisks.set(name, target.Index)
		return err
	}
	if err = b.requestMove(b.node.RealEngine, log, target); errors.Is(err, engine.ErrUnknownLog) {
		return ErrNoReplica // deleted meanwhile
	}
	return err
}

// localReplica returns the open log of a partition, leader or follower.
func (b *Broker) localReplica(name PartitionName) (*engine.Log, error) {
	topic, err := b.Topic([]byte(name.Topic))
	if err != nil {
		return nil, err
	}
	if _, ok := topic.Partition(name.Partition); !ok {
		return nil, ErrUnknownPartition
	}
	switch at := &topic.Logs()[name.Partition]; {
	case at.Log != nil:
		return at.Log, nil
	case at.Err != nil:
		return nil, fmt.Errorf("%w: %w", ErrLogOffline, at.Err)
	}
	return nil, ErrNoReplica
}

// preferredDisk returns the disk that was requested for a new log, if it still takes new logs.
func (b *Broker) preferredDisk(label string) (index int, ok bool) {
	if index, ok = b.preferredDisks.take(label); !ok {
		return 0, false
	}
	d := b.node.Disks()[index]
	return index, d.Err == nil && !d.Cordoned && !d.Full
}

// diskMoves returns the moves in progress by log.
func (b *Broker) diskMoves() map[engine.LogID]engine.DiskMove {
	moves := make(map[engine.LogID]engine.DiskMove)
	if b.node.RealEngine != nil {
		for _, move := range b.node.RealEngine.DiskMoves() {
			moves[move.Log.ID()] = move
		}
	}
	return moves
}

// applyDiskSettings passes the cordons and the throttle of moves to the engine.
func (b *Broker) applyDiskSettings(defaults *meta.Defaults) {
	if b.node.RealEngine == nil {
		return
	}
	b.node.RealEngine.SetMoveRate(node.ConfigInteger(defaults, "replica.alter.log.dirs.io.max.bytes.per.second"))
	cordoned, unknown := b.cordonedDisks(node.ConfigText(defaults, cordonSetting))
	for i := range cordoned {
		b.node.RealEngine.Cordon(i, cordoned[i])
	}
	if len(unknown) > 0 {
		b.node.LimitedLogger.Warn("cordoned.log.dirs names directories that are not in log.dirs", "directories", strings.Join(unknown, ","))
	}
}

// cordonedDisks reads a value of cordoned.log.dirs.
func (b *Broker) cordonedDisks(value string) (cordoned []bool, unknown []string) {
	cordoned = make([]bool, len(b.node.Disks()))
	for _, path := range meta.ParseConfigList(value) {
		if path == "*" {
			return slices.Repeat([]bool{true}, len(cordoned)), nil
		}
		if d, found := b.findDisk(filepath.Clean(path)); found {
			cordoned[d.Index] = true
		} else {
			unknown = append(unknown, path)
		}
	}
	return cordoned, unknown
}

// checkCordons rejects a new entry of this broker's cordoned.log.dirs that is none of its directories.
func (b *Broker) checkCordons(a *meta.ConfigAlteration) error {
	if a.Broker != b.options.NodeID {
		return nil
	}
	for _, change := range a.Changes {
		if change.Name != cordonSetting || change.Op != meta.ConfigSet && change.Op != meta.ConfigAppend {
			continue
		}
		_, before := b.cordonedDisks(node.ConfigText(b.Defaults(), cordonSetting))
		_, unknown := b.cordonedDisks(change.Value)
		for _, path := range unknown {
			if !slices.Contains(before, path) {
				return &meta.ConfigError{Name: change.Name, Value: change.Value, Reason: path + " is not in log.dirs"}
			}
		}
	}
	return nil
}
