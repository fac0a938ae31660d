package tier

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// swappableStore is a mount point.
type swappableStore struct {
	objstore.Store
	dir string
	// beforePut, if set, may fail a request or interleave other work with it.
	beforePut func(key string) error
	afterPut  func(key string)
}

func (s *swappableStore) mount(dir string) {
	s.dir, s.Store = dir, must(objstore.Open(objstore.Config{URL: (&url.URL{Scheme: "file", Path: dir}).String()}))
}

func (s *swappableStore) Put(ctx context.Context, key string, body io.Reader) error {
	if s.beforePut != nil {
		if err := s.beforePut(key); err != nil {
			return err
		}
	}
	err := s.Store.Put(ctx, key, body)
	if s.afterPut != nil {
		s.afterPut(key)
	}
	return err
}

// unclaimed leaves the store and the metadata as feature level 1 did, and starts a process that has not checked them.
func (r *rig) unclaimed() *rig {
	r.check(os.Remove(filepath.Join(r.store.dir, r.claimKey(r.image.RemoteStore().Claim))))
	r.check(r.commitStore(r.t.Context(), meta.RemoteStore{Version: r.image.RemoteStore().Version}))
	r.launch()
	return r
}

// withUpload runs a test on a leader that has uploaded and deleted its first segment.
func withUpload(t *testing.T, test func(*rig)) { test(newRig(t).withRemoteSegment()) }

func (r *rig) withRemoteSegment() *rig {
	r.config.Tier.LocalBytes = 0
	r.produce(4)
	r.expect(0, 4)
	if r.start != 4 {
		r.t.Fatalf("local start %d", r.start)
	}
	return r
}

// backUp returns a stopped copy of the broker that shares its store.
func (r *rig) backUp() *rig {
	c := *r
	c.local, c.store = slices.Clone(r.local), &swappableStore{Store: r.store.Store, dir: r.store.dir}
	c.launch()
	return &c
}

// restart starts a new process at a port.
func (r *rig) restart(port int32) {
	if r.launch(); !r.image.Clustered() {
		r.register(port)
	}
	r.pass(0)
}

func (r *rig) copyStore() string {
	dir := r.t.TempDir()
	r.check(os.CopyFS(dir, os.DirFS(r.store.dir)))
	return dir
}

func (r *rig) objects() map[objstore.Object]bool {
	set := map[objstore.Object]bool{}
	for _, object := range must(r.store.List(r.t.Context(), "c/")) {
		set[object] = true
	}
	return set
}

// object returns the path of the partition's nth object with that suffix.
func (r *rig) object(suffix string, n int) string {
	return must(filepath.Glob(filepath.Join(r.store.dir, r.prefix(r.remote()), "*"+suffix)))[n]
}

// expectNoChange runs a round and a purge. They must leave the store, the remote log and the local log as they are.
func (r *rig) expectNoChange(want error) {
	r.t.Helper()
	objects, remote, start := r.objects(), r.remote(), r.start
	if _, exists := r.image.TopicByID(topicID); exists {
		if err := r.round().run(r.t.Context()); !errors.Is(err, want) {
			r.t.Errorf("the round returned %v, want %v", err, want)
		}
	}
	r.purge(r.t.Context(), r.purge(r.t.Context(), nil))
	if now := r.objects(); !maps.Equal(now, objects) || r.remote() != remote || r.start != start {
		r.t.Fatalf("objects %v became %v, %+v became %+v, local start %d became %d", objects, now, remote, r.remote(), start, r.start)
	}
}

func (r *rig) expectMismatch(want error) {
	r.t.Helper()
	r.pass(time.Minute)
	if err := r.Mismatch(); !errors.Is(err, want) || (r.Metrics().Mismatch == 1) != (want != nil) {
		r.t.Fatalf("mismatch %v, want %v", err, want)
	}
}

// take returns the reason for a rejection.
func (r *rig) take(mode meta.StoreTakeover) string {
	r.t.Helper()
	s := r.image.RemoteStore()
	s.Takeover, s.Rejection = mode, ""
	r.check(r.commitStore(r.t.Context(), s))
	if r.pass(0); r.image.RemoteStore().Takeover != meta.NoTakeover {
		r.t.Fatalf("the takeover has not ended: %v", r.writable())
	}
	return r.image.RemoteStore().Rejection
}

// once returns a function that calls do for the first key with that suffix.
func once(suffix string, do func()) func(string) {
	done := false
	return func(key string) {
		if !done && strings.HasSuffix(key, suffix) {
			done = true
			do()
		}
	}
}

func (s *swappableStore) before(suffix string, do func()) {
	call := once(suffix, do)
	s.beforePut = func(key string) error { call(key); return nil }
}
