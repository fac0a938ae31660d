package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/internal/base/fsinfo"
	"ringlog/internal/base/producerbudget"
	"ringlog/internal/tier"
	"ringlog/internal/tier/objstore"
	"ringlog/meta"
	"ringlog/replica"
)

const (
	remoteCommitTimeout = 10 * time.Second
	// remoteStateTimeout bounds how long a new replica waits for the store before it starts without producer state.
	remoteStateTimeout = 5 * time.Second
)

var errNoRemoteStore = fmt.Errorf("%w: ringlog.remote.url is not set on this broker", ErrUnreadable)

var errRemoteUnchecked = fmt.Errorf("%w: tiered storage has not been checked for records before the local log", ErrUnreadable)

// openRemoteStore is replaced by tests that need a slow store.
var openRemoteStore = objstore.Open

// Tier returns the broker's tiered storage, or nil if it has none. REQUIRES: Start has returned.
func (b *Broker) Tier() *tier.Tier { return b.tier }

func remoteConfig(d *meta.Defaults) objstore.Config {
	return objstore.Config{
		URL: node.ConfigText(d, "ringlog.remote.url"), Endpoint: node.ConfigText(d, "ringlog.remote.endpoint"),
		Region: node.ConfigText(d, "ringlog.remote.region"), Credentials: node.ConfigText(d, "ringlog.remote.credentials"),
	}
}

// openTier rejects a malformed configuration. An unreachable store does not keep a broker from starting.
func (b *Broker) openTier(image *meta.Image) error {
	d := b.options.Defaults
	config := remoteConfig(d)
	if config.URL == "" {
		for topic := range image.Topics() {
			if enablesTier(topic.Configs) {
				return fmt.Errorf("topic %s uses tiered storage, but ringlog.remote.url is not set", topic.Name)
			}
		}
		return nil
	}
	store, err := openRemoteStore(config)
	if err != nil {
		return err
	}
	cacheBytes := node.ConfigInteger(d, "ringlog.remote.cache.bytes")
	if err := buffer.ProbeAddressSpace(cacheBytes); err != nil {
		return fmt.Errorf("ringlog.remote.cache.bytes: %w", err)
	}
	newReplica := func() engine.Replica {
		// An upload's short-lived copy must not evict the producers of open logs.
		budget := producerbudget.New(max(b.options.ProducersMax, replica.DefaultProducersMax), b.log)
		return replica.New(replica.Options{ExpirationMillis: b.ProducerExpirationMillis, Budget: budget.Account("tiered storage")})
	}
	place, mount := fsinfo.Place(b.options.LogDir)
	hostName, machine := fsinfo.Host()
	b.tier = tier.New(b.closing, tier.Options{
		Store: store, ClusterID: image.ClusterID, NodeID: b.options.NodeID, CacheBytes: cacheBytes, Place: place, Mount: mount,
		HostName: hostName, Machine: machine,
		Image: b.Image, Commit: b.commitRemote, NowMillis: b.Now, ExpiryTime: b.ExpiryTime, Logger: b.log,
		CommitStore: b.commitStore, Await: b.awaitFor, ConfirmOnFollowers: b.confirmOnFollowers,
		StartRetention: tier.RetentionAt(image, d.WithDynamic(image, b.options.NodeID).Topic),
		DefaultConfig:  func() meta.TopicConfig { return b.Defaults().Topic(new(meta.Topic)) },

		NewReplica:   newReplica,
		Activity:     &b.uploads,
		Pace:         uploadPace,
		UploadRate:   func() int64 { return node.ConfigInteger(b.Defaults(), "remote.log.manager.copy.max.bytes.per.second") },
		DownloadRate: func() int64 { return node.ConfigInteger(b.Defaults(), "remote.log.manager.fetch.max.bytes.per.second") },
	})
	return nil
}

func (b *Broker) runTier() {
	if b.tier != nil {
		interval := time.Duration(node.ConfigInteger(b.options.Defaults, "remote.log.manager.task.interval.ms")) * time.Millisecond
		b.tier.Run(b.closing, interval, b.tieredPartitions)
	}
}

func (b *Broker) tieredPartitions() (led []tier.Partition) {
	image := b.Image()
	for found, p := range image.Partitions() {
		topic, err := b.TopicByID(found.ID)
		if err != nil || !topic.Config.Tier.Enabled && image.RemoteLog(topic.ID, p.ID).Version == 0 {
			continue
		}
		if log, err := b.leaderLog(topic, p.ID, LeaderEpochAny); err == nil && b.hasTakenLead(log, topic.Partitions[p.ID].LeaderEpoch) {
			led = append(led, tier.Partition{Topic: topic.Topic, ID: p.ID, Config: topic.Config, Log: tieredLog{b, log, topic.ID, p.ID}})
		}
	}
	return led
}

// hasTakenLead is false until an elected replica has been reset to the end of its remote log, if it needs that.
// A round before then would take the remote records for diverged and delete them.
func (b *Broker) hasTakenLead(log *engine.Log, epoch int32) bool {
	if b.options.Cluster == nil {
		return true
	}
	role := log.State().Role
	return role.Kind != engine.RoleFollower && role.Epoch == epoch
}

func (b *Broker) commitRemote(ctx context.Context, change meta.ChangeRemoteLog) error {
	ctx, cancel := context.WithTimeout(ctx, remoteCommitTimeout)
	defer cancel()
	result, err := b.options.Controller.Propose(ctx, change)
	if err != nil {
		return err
	}
	return b.node.AwaitIndex(ctx, result.(meta.ChangeRemoteLogResult).Index)
}

// trimRemote is the remote part of DeleteRecords. It needs no request to the store.
func (b *Broker) trimRemote(ctx context.Context, topic *Topic, partition int32, offset int64) error {
	remote := b.Image().RemoteLog(topic.ID, partition) // a disabled one may be enabled again before it is cleared
	if !topic.Config.Tier.Enabled && remote.Empty() || offset <= remote.Start {
		return nil
	}
	remote.Start = offset
	if err := b.commitRemote(ctx, meta.ChangeRemoteLog{Op: meta.RemoteTrim, LeaderEpoch: topic.Partitions[partition].LeaderEpoch, Log: remote}); err != nil {
		return fmt.Errorf("%w: %v", ErrNotLeader, err)
	}
	return nil
}

// LogStart returns the first offset in either tier, given the start of the local log.
func (b *Broker) LogStart(topic *Topic, partition int32, localStart int64) int64 {
	if remote := b.node.RemoteLog(topic.local(), partition); !remote.Empty() {
		return min(remote.Start, localStart)
	}
	return localStart
}

// mayRegain reports whether offsets from offset on that lie between the remote and the local log may yet be found in
// the store, as after a restore of the metadata. No reader may skip them before that is known. Only the leader can tell.
// Read the remote log afterwards, so that it includes what a finished check has found.
func (b *Broker) mayRegain(topic *Topic, partition int32, offset, localStart int64) bool {
	remote := b.node.RemoteLog(topic.local(), partition)
	return b.tier != nil && topic.Config.Tier.Enabled && max(offset, remote.Start, remote.End) < localStart &&
		topic.Partitions[partition].Leader == b.options.NodeID && b.tier.MayFillGap(topic.ID, &topic.Partitions[partition])
}

// possibleLogStart is LogStart including the offsets that a leader may regain.
func (b *Broker) possibleLogStart(topic *Topic, partition int32, localStart int64) int64 {
	if b.mayRegain(topic, partition, 0, localStart) {
		return min(b.node.RemoteLog(topic.local(), partition).Start, localStart)
	}
	return b.LogStart(topic, partition, localStart)
}

// addRemoteSegments extends the status of a local log by the segments that are only in tiered storage.
func (b *Broker) addRemoteSegments(topic *Topic, partition int32, status *engine.LogStatus) {
	if remote := b.node.RemoteLog(topic.local(), partition); b.tier != nil && !remote.Empty() && len(status.Segments) > 0 {
		older := b.tier.Segments(remote, status.Segments[0].BaseOffset)
		for i := range older {
			status.Bytes += older[i].Bytes
		}
		status.Segments = append(older, status.Segments...)
	}
}

// resetState finds the epochs and producer state with which a new replica starts at offset.
func (b *Broker) resetState(topic meta.TopicID, partition int32, offset int64, done func(engine.Reset)) {
	if b.tier == nil || b.Image().RemoteLog(topic, partition).Empty() {
		done(engine.Reset{Offset: offset})
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(b.closing, remoteStateTimeout)
		defer cancel()
		behind := b.node.Await(ctx, func(image *meta.Image) bool { return image.RemoteLog(topic, partition).End >= offset })
		state, err := b.tier.State(ctx, b.Image().RemoteLog(topic, partition), offset)
		if err = errors.Join(behind, err); err != nil {
			b.limitedLogger.Warn("cannot load producer state from tiered storage; the replica starts without it", "id", topic, "partition", partition, "error", err)
			state = engine.Reset{Offset: offset}
		}
		done(state)
	}()
}

const remoteStorageEnable = "remote.storage.enable"

func enablesTier(configs map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(configs[remoteStorageEnable]), "true")
}

// probeTier rejects configs that enable tiered storage while the store does not work.
func (b *Broker) probeTier(ctx context.Context, configs map[string]string) error {
	if b.engine == nil && enablesTier(configs) {
		return &meta.ConfigError{Name: remoteStorageEnable, Value: "true", Reason: "a controller cannot check tiered storage; send the request to a broker"}
	}
	if b.tier == nil || !enablesTier(configs) {
		return nil
	}
	if err := b.tier.Probe(ctx); err != nil {
		return &meta.ConfigError{Name: remoteStorageEnable, Value: "true", Reason: "tiered storage is unavailable: " + err.Error()}
	}
	return nil
}

func (b *Broker) probeAlteredTier(ctx context.Context, a *meta.ConfigAlteration) error {
	at := slices.IndexFunc(a.Changes, func(c meta.ConfigChange) bool { return c.Name == remoteStorageEnable })
	if topic, ok := b.Image().TopicByID(a.Topic); at < 0 || !ok || enablesTier(topic.Configs) {
		return nil
	}
	return b.probeTier(ctx, map[string]string{remoteStorageEnable: a.Changes[at].Value})
}
