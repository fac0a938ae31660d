// Package tier copies sealed segments to an object store and reads them back.
//
//	leader: segment objects ─▶ catalogue object ─▶ commit in the metadata log ─▶ delete local segments
//
// The commit (meta.ChangeRemoteLog) is fenced by leader epoch and version. Each object is named after the version
// that it was written for, so one that is absent from a catalogue of that version or a later one is garbage for ever.
// Even a deposed leader can delete it safely.
//
// That holds only within one history of the metadata, and for one store. So a broker changes the store only while it
// finds the cluster's claim there (claim.go), and deletes a local segment only after it has found the remote one
// (confirm.go). If the store may have objects that another history needs, they are exempt from deletion (hold.go).
//
// This package is implementation, and can change in any release.
package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/base/stages"
	"ringlog/meta"
)

const (
	catalogueCacheBytes = 64 << 20
	indexCacheBytes     = 16 << 20
	probeTimeout        = 5 * time.Second
)

// Options configures a Tier. All fields are required.
type Options struct {
	Store      objstore.Store
	ClusterID  string
	NodeID     int32
	CacheBytes int64
	// Place and Mount are what fsinfo.Place returns for the broker's directory.
	Place, Mount uint64
	// HostName and Machine are what fsinfo.Host returns.
	HostName, Machine string
	StartRetention    StartRetention
	// DefaultConfig returns the current settings of a topic that has none of its own.
	DefaultConfig func() meta.TopicConfig
	// Image returns the current metadata.
	Image func() *meta.Image
	// Commit returns when Image includes the change.
	Commit func(context.Context, meta.ChangeRemoteLog) error
	// CommitStore returns when Image includes the change.
	CommitStore func(context.Context, meta.ChangeRemoteStore) error
	// Await reports whether done becomes true of Image within the timeout.
	Await func(ctx context.Context, timeout time.Duration, done func(*meta.Image) bool) bool
	// ConfirmOnFollowers calls Confirm on the other in-sync replicas.
	ConfirmOnFollowers func(ctx context.Context, log meta.RemoteLog, from, to int64) error
	// NewReplica makes the state machine that derives producer state from uploaded batches.
	NewReplica func() engine.Replica
	// UploadRate and DownloadRate return the current limits in bytes per second.
	UploadRate, DownloadRate func() int64
	NowMillis                func() int64
	// ExpiryTime returns NowMillis, and whether anything may be deleted because of its age.
	ExpiryTime func() (nowMillis int64, ok bool)
	// Activity, if set, records when segments are uploaded.
	Activity *stages.Activity
	Logger   *slog.Logger
}

// Tier is one broker's access to tiered storage. It is safe for concurrent use.
type Tier struct {
	startMillis int64 // when New was called

	options Options
	log     *ratelog.Logger
	closing context.Context

	loaded     signal
	catalogues cache[catalogue]
	indexes    cache[index]
	blocks     cache[cachedBlock]
	memory     *buffer.Pool // of all blocks: loading, cached and in responses
	streams    streams
	probing    sync.Mutex

	uploads, downloads throttle
	failures, corrupt  atomic.Int64

	confirming chan struct{}                  // bounds the checks of followers
	missing    atomic.Pointer[meta.RemoteLog] // one whose catalogue was not found
	holds      atomic.Pointer[holds]          // as of the last listing
	delayDue   atomic.Bool                    // the next claim will probably store a delay

	mu            sync.Mutex // guards the rest
	tasks         map[taskKey]*task
	confirmations map[partitionKey]*confirmation
	suspects      map[objectID]int64      // where reads have failed
	unreadable    []adminwire.RemoteFault // immutable
	superseded    atomic.Bool
	checked       atomic.Bool
	storeErr      error // of the last comparison of claims
	missingErr    error // of the last check of missing
	// keptUntilMillis is the end of the last delay that has prevented a deletion.
	keptUntilMillis int64
}

// New returns a Tier whose downloads end with ctx.
func New(ctx context.Context, o Options) *Tier {
	o.Commit, o.CommitStore = markingTimeouts(o.Commit), markingTimeouts(o.CommitStore)
	t := &Tier{options: o, log: ratelog.New(o.Logger, ratelog.Interval), closing: ctx, tasks: map[taskKey]*task{}, storeErr: ErrWaiting}
	t.confirming, t.confirmations = make(chan struct{}, roundsParallel), map[partitionKey]*confirmation{}
	t.startMillis = o.NowMillis()
	t.suspects = map[objectID]int64{}
	t.holds.Store(new(holds))
	t.uploads.rate, t.downloads.rate = o.UploadRate, o.DownloadRate
	t.catalogues.init(ctx, catalogueCacheBytes, t.loadEnded)
	t.indexes.init(ctx, indexCacheBytes, t.loadEnded)
	t.blocks.init(ctx, o.CacheBytes, t.loadEnded)
	t.blocks.evicted = func(b cachedBlock) { b.memory.Release() }
	t.memory = buffer.NewPool("remote", max(o.CacheBytes, blockBytes))
	t.streams.next = map[cacheKey]chan io.ReadCloser{}
	return t
}

// Probe checks that the store is the cluster's and accepts each kind of request. It also deletes the objects
// that interrupted probes of this broker left behind.
func (t *Tier) Probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	t.probing.Lock()
	defer t.probing.Unlock()
	if _, _, err := t.inspect(ctx); err != nil {
		return err
	}
	store, prefix := t.options.Store, fmt.Sprintf("%s/probe-%d/", t.options.ClusterID, t.options.NodeID)
	leftovers, err := store.List(ctx, prefix)
	if err != nil {
		return err
	}
	key := fmt.Sprintf("%s%x", prefix, rand.Uint64())
	if err := store.Put(ctx, key, strings.NewReader(frameMagic)); err != nil {
		return err
	}
	readErr := store.ReadAt(ctx, key, make([]byte, len(frameMagic)), 0)
	if err := t.deleteAll(ctx, append(leftovers, objstore.Object{Key: key})); err != nil {
		return err
	}
	return readErr
}

// Metrics describes the tiered storage activity of one broker.
type Metrics struct {
	// Of the partitions that the broker leads:
	BacklogBytes, RemoteBytes, FailingPartitions int64
	// Mismatch is 1 while Tier.Mismatch returns an error.
	Mismatch int64
	// StalledCalls have been waiting for the store for objstore.StallTime.
	StalledCalls int64
	// Totals:
	Puts, Gets, Lists, Deletes, UploadedBytes, DownloadedBytes, Errors, CorruptReads int64
}

// Metrics returns the current figures.
func (t *Tier) Metrics() Metrics {
	r, image := t.options.Store.Requests(), t.options.Image()
	m := Metrics{
		Puts: r.Put.Load(), Gets: r.Get.Load(), Lists: r.List.Load(), Deletes: r.Delete.Load(), StalledCalls: r.Stalled.Load(),
		UploadedBytes: t.uploads.total.Load(), DownloadedBytes: t.downloads.total.Load(), Errors: t.failures.Load(), CorruptReads: t.corrupt.Load(),
	}
	if t.Mismatch() != nil {
		m.Mismatch = 1
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, task := range t.tasks {
		m.BacklogBytes += task.backlog
		m.RemoteBytes += image.RemoteLog(key.topic, key.partition).Bytes
		if task.err != nil && !errors.Is(task.err, ErrWaiting) {
			m.FailingPartitions++
		}
	}
	return m
}
