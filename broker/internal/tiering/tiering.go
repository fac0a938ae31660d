// Package tiering owns a broker's use of tiered storage: the tier.Tier, the logs that it uploads from, and reads below the
// local log. Package broker/tier has the mechanism; this one connects it to the view and to the other brokers.
//
// After Open, the methods of Service are safe for concurrent use.
package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/tier"
	"ringlog/broker/tier/objstore"
	"ringlog/buffer"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/base/fsinfo"
	"ringlog/internal/base/producerbudget"
	"ringlog/internal/base/stages"
	"ringlog/meta"
)

const (
	remoteCommitTimeout = 10 * time.Second
	// remoteStateTimeout bounds how long a new replica waits for the store before it starts without producer state.
	remoteStateTimeout = 5 * time.Second
)

var ErrNoRemoteStore = fmt.Errorf("%w: ringlog.remote.url is not set on this broker", engine.ErrUnreadable)

var ErrRemoteUnchecked = fmt.Errorf("%w: tiered storage has not been checked for records before the local log", engine.ErrUnreadable)

// Host is what tiering needs from the broker.
type Host interface {
	ProducerExpirationMillis() int64
}

// Options has the fields of broker.Options that tiering uses, and the check of its uploads.
type Options struct {
	Defaults     *meta.Defaults
	LogDir       string
	ProducersMax int
	// CheckUpload fails if batches, which begin at offset, contradict an accepted gap.
	CheckUpload func(log *engine.Log, p *meta.Partition, offset int64, batches []byte) error
}

// Service exists on every broker, with or without a remote store.
type Service struct {
	*node.Node
	// Tier is set by Open if ringlog.remote.url is.
	Tier    *tier.Tier
	Uploads stages.Activity

	host        Host
	options     Options
	tierStatus  rpc.Stub[rpc.Raw, []tier.Status]
	tierConfirm rpc.Stub[confirmRequest, confirmResponse]
}

// New registers the service's peer calls.
func New(n *node.Node, host Host, o Options) *Service {
	s := &Service{Node: n, host: host, options: o}
	s.tierStatus = rpc.Handle(&n.Peers, rpc.TierStatus, func(_ context.Context, topic rpc.Raw) ([]tier.Status, error) { return s.localTierStatus(topic), nil })
	s.tierConfirm = rpc.Handle(&n.Peers, rpc.TierConfirm, s.serveTierConfirm)
	return s
}

func remoteConfig(d *meta.Defaults) objstore.Config {
	return objstore.Config{
		URL: node.ConfigText(d, "ringlog.remote.url"), Endpoint: node.ConfigText(d, "ringlog.remote.endpoint"),
		Region: node.ConfigText(d, "ringlog.remote.region"), Credentials: node.ConfigText(d, "ringlog.remote.credentials"),
	}
}

// Open rejects a malformed configuration. An unreachable store does not keep a broker from starting.
func (s *Service) Open(image *meta.Image, openStore func(objstore.Config) (objstore.Store, error)) error {
	d := s.options.Defaults
	config := remoteConfig(d)
	if config.URL == "" {
		for topic := range image.Topics() {
			if enablesTier(topic.Configs) {
				return fmt.Errorf("topic %s uses tiered storage, but ringlog.remote.url is not set", topic.Name)
			}
		}
		return nil
	}
	store, err := openStore(config)
	if err != nil {
		return err
	}
	cacheBytes := node.ConfigInteger(d, "ringlog.remote.cache.bytes")
	if err := buffer.ProbeAddressSpace(cacheBytes); err != nil {
		return fmt.Errorf("ringlog.remote.cache.bytes: %w", err)
	}
	newReplica := func() engine.Replica {
		// An upload's short-lived copy must not evict the producers of open logs.
		budget := producerbudget.New(max(s.options.ProducersMax, replica.DefaultProducersMax), s.Logger)
		return replica.New(replica.Options{ExpirationMillis: s.host.ProducerExpirationMillis, Budget: budget.Account("tiered storage")})
	}
	place, mount := fsinfo.Place(s.options.LogDir)
	hostName, machine := fsinfo.Host()
	s.Tier = tier.New(s.Closing, tier.Options{
		Store: store, ClusterID: image.ClusterID, NodeID: s.NodeID, CacheBytes: cacheBytes, Place: place, Mount: mount,
		HostName: hostName, Machine: machine,
		Image: s.Image, Commit: s.commitRemote, NowMillis: s.Now, ExpiryTime: s.Clock, Logger: s.Logger,
		CommitStore: s.commitStore, Await: s.AwaitFor, ConfirmOnFollowers: s.confirmOnFollowers,
		StartRetention: tier.RetentionAt(image, d.WithDynamic(image, s.NodeID).Topic),
		DefaultConfig:  func() meta.TopicConfig { return s.Defaults().Topic(new(meta.Topic)) },

		NewReplica:   newReplica,
		Activity:     &s.Uploads,
		UploadRate:   func() int64 { return node.ConfigInteger(s.Defaults(), "remote.log.manager.copy.max.bytes.per.second") },
		DownloadRate: func() int64 { return node.ConfigInteger(s.Defaults(), "remote.log.manager.fetch.max.bytes.per.second") },
	})
	return nil
}

// Run uploads and deletes segments until the broker closes.
func (s *Service) Run() {
	if s.Tier != nil {
		interval := time.Duration(node.ConfigInteger(s.options.Defaults, "remote.log.manager.task.interval.ms")) * time.Millisecond
		s.Tier.Run(s.Closing, interval, s.tieredPartitions)
	}
}

func (s *Service) tieredPartitions() (led []tier.Partition) {
	image := s.Image()
	for found, p := range image.Partitions() {
		topic, err := s.TopicByID(found.ID)
		if err != nil || !topic.Config.Tier.Enabled && image.RemoteLog(topic.ID, p.ID).Version == 0 {
			continue
		}
		if log, err := s.LeaderLog(topic, p.ID, node.LeaderEpochAny); err == nil && s.HasTakenLead(log, topic.Partitions[p.ID].LeaderEpoch) {
			led = append(led, tier.Partition{Topic: topic.Topic, ID: p.ID, Config: topic.Config, Log: s.Log(log, topic.ID, p.ID)})
		}
	}
	return led
}

// HasTakenLead is false until an elected replica has been reset to the end of its remote log, if it needs that.
// A round before then would take the remote records for diverged and delete them.
func (s *Service) HasTakenLead(log *engine.Log, epoch int32) bool {
	if !s.Clustered {
		return true
	}
	role := log.State().Role
	return role.Kind != engine.RoleFollower && role.Epoch == epoch
}

func (s *Service) commitRemote(ctx context.Context, change meta.ChangeRemoteLog) error {
	ctx, cancel := context.WithTimeout(ctx, remoteCommitTimeout)
	defer cancel()
	result, err := s.Controller.Propose(ctx, change)
	if err != nil {
		return err
	}
	return s.AwaitIndex(ctx, result.(meta.ChangeRemoteLogResult).Index)
}

// Trim is the remote part of DeleteRecords. It needs no request to the store.
func (s *Service) Trim(ctx context.Context, topic *node.Topic, partition int32, offset int64) error {
	remote := s.Image().RemoteLog(topic.ID, partition) // a disabled one may be enabled again before it is cleared
	if !topic.Config.Tier.Enabled && remote.Empty() || offset <= remote.Start {
		return nil
	}
	remote.Start = offset
	if err := s.commitRemote(ctx, meta.ChangeRemoteLog{Op: meta.RemoteTrim, LeaderEpoch: topic.Partitions[partition].LeaderEpoch, Log: remote}); err != nil {
		return fmt.Errorf("%w: %v", node.ErrNotLeader, err)
	}
	return nil
}

// LogStart returns the first offset in either tier, given the start of the local log.
func (s *Service) LogStart(topic *node.Topic, partition int32, localStart int64) int64 {
	if remote := s.RemoteLog(topic, partition); !remote.Empty() {
		return min(remote.Start, localStart)
	}
	return localStart
}

// MayRegain reports whether offsets from offset on that lie between the remote and the local log may yet be found in
// the store, as after a restore of the metadata. No reader may skip them before that is known. Only the leader can tell.
// Read the remote log afterwards, so that it includes what a finished check has found.
func (s *Service) MayRegain(topic *node.Topic, partition int32, offset, localStart int64) bool {
	remote := s.RemoteLog(topic, partition)
	return s.Tier != nil && topic.Config.Tier.Enabled && max(offset, remote.Start, remote.End) < localStart &&
		topic.Partitions[partition].Leader == s.NodeID && s.Tier.MayFillGap(topic.ID, &topic.Partitions[partition])
}

// PossibleLogStart is LogStart including the offsets that a leader may regain.
func (s *Service) PossibleLogStart(topic *node.Topic, partition int32, localStart int64) int64 {
	if s.MayRegain(topic, partition, 0, localStart) {
		return min(s.RemoteLog(topic, partition).Start, localStart)
	}
	return s.LogStart(topic, partition, localStart)
}

// LogStatus describes a local log, and the segments that are only in tiered storage.
func (s *Service) LogStatus(ctx context.Context, topic *node.Topic, partition int32) (engine.LogStatus, error) {
	p, ok := topic.Partition(partition)
	if !ok {
		return engine.LogStatus{}, node.ErrUnknownPartition
	}
	status, err := s.Engine.Status(ctx, s.LogID(p))
	if remote := s.RemoteLog(topic, partition); s.Tier != nil && !remote.Empty() && len(status.Segments) > 0 {
		older := s.Tier.Segments(remote, status.Segments[0].BaseOffset)
		for i := range older {
			status.Bytes += older[i].Bytes
		}
		status.Segments = append(older, status.Segments...)
	}
	return status, err
}

// ResetState finds the epochs and producer state with which a new replica starts at offset.
func (s *Service) ResetState(topic meta.TopicID, partition int32, offset int64, done func(engine.Reset)) {
	if s.Tier == nil || s.Image().RemoteLog(topic, partition).Empty() {
		done(engine.Reset{Offset: offset})
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(s.Closing, remoteStateTimeout)
		defer cancel()
		behind := s.Await(ctx, func(image *meta.Image) bool { return image.RemoteLog(topic, partition).End >= offset })
		state, err := s.Tier.State(ctx, s.Image().RemoteLog(topic, partition), offset)
		if err = errors.Join(behind, err); err != nil {
			s.LimitedLogger.Warn("cannot load producer state from tiered storage; the replica starts without it", "id", topic, "partition", partition, "error", err)
			state = engine.Reset{Offset: offset}
		}
		done(state)
	}()
}

const remoteStorageEnable = "remote.storage.enable"

func enablesTier(configs map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(configs[remoteStorageEnable]), "true")
}

// Probe rejects configs that enable tiered storage while the store does not work.
func (s *Service) Probe(ctx context.Context, configs map[string]string) error {
	if s.Engine == nil && enablesTier(configs) {
		return &meta.ConfigError{Name: remoteStorageEnable, Value: "true", Reason: "a controller cannot check tiered storage; send the request to a broker"}
	}
	if s.Tier == nil || !enablesTier(configs) {
		return nil
	}
	if err := s.Tier.Probe(ctx); err != nil {
		return &meta.ConfigError{Name: remoteStorageEnable, Value: "true", Reason: "tiered storage is unavailable: " + err.Error()}
	}
	return nil
}

func (s *Service) ProbeAltered(ctx context.Context, a *meta.ConfigAlteration) error {
	at := slices.IndexFunc(a.Changes, func(c meta.ConfigChange) bool { return c.Name == remoteStorageEnable })
	if topic, ok := s.Image().TopicByID(a.Topic); at < 0 || !ok || enablesTier(topic.Configs) {
		return nil
	}
	return s.Probe(ctx, map[string]string{remoteStorageEnable: a.Changes[at].Value})
}

// RemoteTimestamp returns the timestamp of the first remote record from offset on, once its block is cached.
func (s *Service) RemoteTimestamp(topic *node.Topic, partition int32, offset int64) (millis int64, ok bool) {
	chunk, err := s.Tier.Read(s.RemoteLog(topic, partition), offset, 1, tier.NoScan)
	defer chunk.Release()
	if err == nil {
		_, millis, ok, err = node.FindTimestamp(chunk.Batches, 0, offset)
	}
	return millis, ok && err == nil
}
