package objstore

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// hungStore ignores contexts and blocks until resumed is closed.
type hungStore struct {
	Store
	resumed chan struct{}
}

func (h hungStore) Put(_ context.Context, _ string, body io.Reader) error {
	_, err := io.ReadAll(body)
	<-h.resumed
	return err
}

func (h hungStore) ReadAt(_ context.Context, _ string, dst []byte, _ int64) error {
	<-h.resumed
	dst[0] = 1
	return nil
}

func (h hungStore) List(context.Context, string) ([]Object, error) { <-h.resumed; return nil, nil }
func (h hungStore) Delete(context.Context, Object) error           { <-h.resumed; return nil }

func TestHungCallsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, hung, dst := t.Context(), hungStore{Store: &directory{}, resumed: make(chan struct{})}, []byte{0}
		s := withDeadline(hung)
		for range callsMax {
			_, listErr := s.List(ctx, "a/")
			for i, err := range []error{listErr, s.Put(ctx, "a", strings.NewReader("x")), s.ReadAt(ctx, "a", dst, 0), s.Delete(ctx, Object{})} {
				if !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("call %d returned %v", i, err)
				}
			}
		}
		close(hung.resumed)
		if synctest.Wait(); dst[0] != 0 {
			t.Error("an abandoned read wrote to the caller's buffer")
		}
		slow := readerFunc(func([]byte) (int, error) { <-time.After(time.Hour); return 0, io.EOF })
		if err := s.Put(ctx, "a", slow); err != nil {
			t.Errorf("a throttled upload returned %v", err)
		}
	})
}
