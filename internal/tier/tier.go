// Package tier copies sealed segments to an object store and reads them back.
//
//	leader: segment objects ─▶ catalogue object ─▶ commit in the metadata log ─▶ delete local segments
//
// The commit (meta.ChangeRemoteLog) is fenced by leader epoch and version. Each object is named after the version
// that it was written for, so one that is absent from a catalogue of that version or a later one is garbage for ever.
// Even a deposed leader can delete it safely.
package tier

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/tier/objstore"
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
	// Image returns the current metadata.
	Image func() *meta.Image
	// Commit returns when Image includes the change.
	Commit func(context.Context, meta.ChangeRemoteLog) error
	// NewReplica makes the state machine that derives producer state from uploaded batches.
	NewReplica func() engine.Replica
	// UploadRate and DownloadRate return the current limits in bytes per second.
	UploadRate, DownloadRate func() int64
	NowMillis                func() int64
	Logger                   *slog.Logger
}

// Tier is one broker's access to tiered storage. It is safe for concurrent use.
type Tier struct {
	options Options
	log     *ratelog.Logger

	loaded     signal
	catalogues cache[catalogue]
	indexes    cache[index]
	blocks     cache[cachedBlock]
	memory     *buffer.Pool // of all blocks: loading, cached and in responses
	streams    streams
	probing    sync.Mutex

	uploads, downloads throttle
	failures, corrupt  atomic.Int64

	mu    sync.Mutex // guards tasks
	tasks map[taskKey]*task
}

// New returns a Tier whose downloads end with ctx.
func New(ctx context.Context, o Options) *Tier {
	t := &Tier{options: o, log: ratelog.New(o.Logger, ratelog.Interval), tasks: map[taskKey]*task{}}
	t.uploads.rate, t.downloads.rate = o.UploadRate, o.DownloadRate
	t.catalogues.init(ctx, catalogueCacheBytes, t.loadEnded)
	t.indexes.init(ctx, indexCacheBytes, t.loadEnded)
	t.blocks.init(ctx, o.CacheBytes, t.loadEnded)
	t.blocks.evicted = func(b cachedBlock) { b.memory.Release() }
	t.memory = buffer.NewPool("remote", max(o.CacheBytes, blockBytes))
	t.streams.next = map[cacheKey]chan io.ReadCloser{}
	return t
}

// Probe checks that the store accepts each kind of request. It also deletes the objects
// that interrupted probes of this broker left behind.
func (t *Tier) Probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	t.probing.Lock()
	defer t.probing.Unlock()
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
	// Totals:
	Puts, Gets, Lists, Deletes, UploadedBytes, DownloadedBytes, Errors, CorruptReads int64
}

// Metrics returns the current figures.
func (t *Tier) Metrics() Metrics {
	r, image := t.options.Store.Requests(), t.options.Image()
	m := Metrics{
		Puts: r.Put.Load(), Gets: r.Get.Load(), Lists: r.List.Load(), Deletes: r.Delete.Load(),
		UploadedBytes: t.uploads.total.Load(), DownloadedBytes: t.downloads.total.Load(), Errors: t.failures.Load(), CorruptReads: t.corrupt.Load(),
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, task := range t.tasks {
		m.BacklogBytes += task.backlog
		m.RemoteBytes += image.RemoteLog(key.topic, key.partition).Bytes
		if task.err != nil {
			m.FailingPartitions++
		}
	}
	return m
}
