package httpapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"math/rand/v2"
	"net/http/httptest"
	"testing"

	"ringlog/extension"
	"ringlog/internal/base/goheap"
)

// unlimited grants every reservation.
type unlimited struct{ extension.Session }

func (unlimited) Reserve(context.Context, int) (func(), error) { return func() {}, nil }

// A body grows through recycled buffers. Another request runs while it is in use, and must not get its buffer.
func TestBodiesDoNotShareBuffers(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	var post func(size int, form string, meanwhile bool)
	post = func(size int, form string, meanwhile bool) {
		want := make([]byte, size)
		random.Read(want)
		sent := bytes.NewBuffer(want)
		if form == "gzip" {
			sent = new(bytes.Buffer)
			w := gzip.NewWriter(sent)
			w.Write(want)
			w.Close()
		}
		x := exchange{options: &Options{BodyBytesMax: 4 << 20}, session: unlimited{}, r: httptest.NewRequest("POST", "/", sent)}
		if form == "gzip" {
			x.r.Header.Set("Content-Encoding", form)
		} else if form == "chunked" {
			x.r.ContentLength = -1
		}
		err := x.withBody(func(body []byte) error {
			if meanwhile {
				post(size, form, false)
			}
			if body == nil || !bytes.Equal(body, want) || cap(body) != size {
				t.Errorf("%s body of %d bytes: got other bytes, or %d of capacity %d", form, size, len(body), cap(body))
			}
			return nil
		})
		if err != nil {
			t.Errorf("%s body of %d bytes: %v", form, size, err)
		}
	}
	for _, edge := range []int{1, firstStepBytes, 2 * firstStepBytes, secondStepBytes, 1 << goheap.PooledBitsMax} {
		for _, form := range []string{"plain", "chunked", "gzip"} {
			for size := edge - 1; size <= edge+1; size++ {
				post(size, form, true)
			}
		}
	}
}
