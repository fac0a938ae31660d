package objstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// hungTransport never responds, or with hangInBody sends only the headers. It opens no connection.
type hungTransport struct{ hangInBody bool }

func (h hungTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	hang := func([]byte) (int, error) { <-request.Context().Done(); return 0, request.Context().Err() }
	if !h.hangInBody {
		_, err := hang(nil)
		return nil, err
	}
	header := http.Header{"Last-Modified": {time.Now().UTC().Format(http.TimeFormat)}}
	return &http.Response{StatusCode: http.StatusOK, Header: header, ContentLength: -1, Body: io.NopCloser(readerFunc(hang))}, nil
}

func TestHungRequestIsCountedAndFailsAfterAMinute(t *testing.T) {
	config := serve(t, noHint)
	config.Region = "us-east-1"
	for name, call := range map[string]func(context.Context, *s3) error{
		"put": func(ctx context.Context, s *s3) error { return s.Put(ctx, "a", strings.NewReader("x")) },
		"multipart": func(ctx context.Context, s *s3) error {
			return s.Put(ctx, "a", bytes.NewReader(make([]byte, partBytes)))
		},
		"read":   func(ctx context.Context, s *s3) error { return s.ReadAt(ctx, "a", []byte{0}, 0) },
		"list":   func(ctx context.Context, s *s3) error { _, err := s.List(ctx, "a/"); return err },
		"delete": func(ctx context.Context, s *s3) error { return s.Delete(ctx, Object{Key: "a"}) },
		"stream": func(ctx context.Context, s *s3) error {
			body, err := s.Stream(ctx, "a", 0, 1)
			if err == nil {
				defer body.Close()
				_, err = body.Read([]byte{0})
			}
			return err
		},
	} {
		for _, hangInBody := range []bool{false, name != "put"} { // a PUT is complete with its headers
			s := mustOpen(t, config).(*s3)
			s.transport = hungTransport{hangInBody}
			synctest.Test(t, func(t *testing.T) {
				start, stalled := time.Now(), make(chan int64, 1)
				time.AfterFunc(RequestTimeout/2, func() { stalled <- s.requests.Stalled.Load() })
				err := call(t.Context(), s)
				if took := time.Since(start); !errors.Is(err, os.ErrDeadlineExceeded) || took != RequestTimeout {
					t.Errorf("%s, hang in body %t: %v after %s", name, hangInBody, err, took)
				}
				if during, after := <-stalled, s.requests.Stalled.Load(); during != 1 || after != 0 {
					t.Errorf("%s, hang in body %t: %d stalled calls meanwhile and %d afterwards", name, hangInBody, during, after)
				}
			})
		}
	}
}
