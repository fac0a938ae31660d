package objstore

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestEraseDeletesTheVersionIfAllowed(t *testing.T) {
	for name, c := range map[string]struct {
		version string
		denied  bool
		want    []string // the version id of each delete
	}{
		"unversioned": {want: []string{"", ""}},
		"versioned":   {version: "v1", want: []string{"v1", "v1"}},
		"denied":      {version: "v1", denied: true, want: []string{"v1", "", ""}},
	} {
		var mu sync.Mutex
		var deleted []string
		store := mustOpen(t, serve(t, func(w http.ResponseWriter, r *http.Request) bool {
			mu.Lock()
			defer mu.Unlock()
			version := r.URL.Query().Get("versionId")
			w.Header().Set("X-Amz-Version-Id", c.version)
			if r.Method == http.MethodDelete {
				deleted, r.URL.RawQuery = append(deleted, version), ""
			}
			return c.denied && version != "" && reject(w, http.StatusForbidden, "AccessDenied", "")
		}))
		for _, key := range []string{"a/x", "a/y"} {
			mustSucceed(t, store.Put(t.Context(), key, strings.NewReader("x")), store.(Versioner).Erase(t.Context(), key))
		}
		if left, err := store.List(t.Context(), "a/"); len(left) > 0 || err != nil || !slices.Equal(deleted, c.want) {
			t.Errorf("%s: deleted versions %q, want %q; left %v, %v", name, deleted, c.want, left, err)
		}
		mustSucceed(t, store.(Versioner).Erase(t.Context(), "a/missing"))
	}
}

func TestEraseResumesAfterEveryRequestWasRejected(t *testing.T) {
	var expired, erased atomic.Bool
	store := mustOpen(t, serve(t, func(w http.ResponseWriter, r *http.Request) bool {
		if expired.Load() {
			return reject(w, http.StatusForbidden, "AccessDenied", "")
		}
		w.Header().Set("X-Amz-Version-Id", "v1")
		if r.Method == http.MethodDelete {
			erased.Store(r.URL.Query().Has("versionId"))
			r.URL.RawQuery = ""
		}
		return false
	}))
	mustSucceed(t, store.Put(t.Context(), "a/x", strings.NewReader("x")))
	expired.Store(true)
	failure := store.(Versioner).Erase(t.Context(), "a/x")
	expired.Store(false)
	if err := store.(Versioner).Erase(t.Context(), "a/x"); failure == nil || err != nil || !erased.Load() {
		t.Errorf("first %v, then %v; version deleted: %v", failure, err, erased.Load())
	}
}

func TestListAfter(t *testing.T) {
	for supported, want := range map[bool][]Object{true: {{Key: "a/3"}}, false: {{Key: "a/1"}, {Key: "a/3"}}} {
		store := mustOpen(t, serve(t, func(w http.ResponseWriter, r *http.Request) bool {
			return !supported && r.URL.Query().Has("start-after") && reject(w, http.StatusNotImplemented, "NotImplemented", "")
		}))
		mustSucceed(t, store.Put(t.Context(), "a/1", strings.NewReader("x")), store.Put(t.Context(), "a/3", strings.NewReader("x")))
		if got, err := store.(Versioner).ListAfter(t.Context(), "a/", "a/2"); err != nil || !slices.Equal(got, want) {
			t.Errorf("supported %v: got %v, %v; want %v", supported, got, err, want)
		}
	}
}
