package objstore

import (
	"context"
	"fmt"
	"io"
	"slices"

	"ringlog/internal/base/goheap"
)

// callsMax bounds the threads that a hung file system can block.
const callsMax = 128

var readBuffers goheap.FreeList[[]byte]

// deadlineStore adds deadlines to a store whose calls cannot be interrupted, such as a directory on a hung NFS mount.
// An abandoned call may still take effect later, like a request to S3 that timed out.
type deadlineStore struct {
	Store
	calls chan struct{}
}

func withDeadline(store Store) Store {
	return &deadlineStore{store, make(chan struct{}, callsMax)}
}

// call runs do in a goroutine and abandons it when ctx ends or the watchdog fires.
func (s *deadlineStore) call(ctx context.Context, operation, key string, do func(context.Context, *watchdog) error) error {
	w := watch(ctx, s.Requests())
	defer w.stop()
	ctx = w.ctx
	result := make(chan error, 1)
	select {
	case s.calls <- struct{}{}:
		go func() {
			result <- do(ctx, w)
			<-s.calls
		}()
	case <-ctx.Done():
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%s %s: %w", operation, key, context.Cause(ctx))
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(dst []byte) (int, error) { return f(dst) }

// Put limits the time between reads of body, because a large or throttled upload may take any time.
func (s *deadlineStore) Put(ctx context.Context, key string, body io.Reader) error {
	return s.call(ctx, "put", key, func(ctx context.Context, w *watchdog) error {
		return s.Store.Put(ctx, key, readerFunc(func(dst []byte) (int, error) {
			if err := context.Cause(ctx); err != nil {
				return 0, err
			}
			w.pause()
			defer w.restart()
			return body.Read(dst)
		}))
	})
}

// ReadAt copies, so that an abandoned read cannot write to dst.
func (s *deadlineStore) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	own := readBuffers.Get()
	*own = slices.Grow((*own)[:0], len(dst))[:len(dst)]
	err := s.call(ctx, "get", key, func(ctx context.Context, _ *watchdog) error { return s.Store.ReadAt(ctx, key, *own, position) })
	if err == nil {
		copy(dst, *own)
		readBuffers.Put(own)
	}
	return err
}

func (s *deadlineStore) List(ctx context.Context, prefix string) ([]Object, error) {
	var objects []Object
	if err := s.call(ctx, "list", prefix, func(ctx context.Context, _ *watchdog) (err error) {
		objects, err = s.Store.List(ctx, prefix)
		return err
	}); err != nil {
		return nil, err
	}
	return objects, nil
}

func (s *deadlineStore) Delete(ctx context.Context, object Object) error {
	return s.call(ctx, "delete", object.Key, func(ctx context.Context, _ *watchdog) error { return s.Store.Delete(ctx, object) })
}
