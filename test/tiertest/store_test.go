package tiertest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"ringlog/admin/drill/devcluster"
	"ringlog/broker/tier/objstore"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

var (
	weed    = flag.String("weed", "", "the SeaweedFS binary to use as the S3 server")
	weedDir = flag.String("weed-dir", "", "where SeaweedFS keeps its data; on the brokers' file system, their syncfs calls write it too")
)

const bucket, region, accessKey, secretKey = "ringlog", "us-east-1", "test-key", "test-secret"

func TestMain(m *testing.M) {
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey, "AWS_SESSION_TOKEN": "", "AWS_EC2_METADATA_DISABLED": "true"} {
		os.Setenv(name, value)
	}
	os.Setenv("GOTMPDIR", testenv.TempRoot())
	ringlogtest.QuickMain(m)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// store is an object store, with a proxy for brokers that injects faults.
type store struct {
	objstore.Store
	config objstore.Config
	proxy  string
	core   *minio.Core
	fault  atomic.Pointer[fault]
	// flags are further flags of a standalone broker.
	flags []string
}

type fault func(w http.ResponseWriter, r *http.Request, next http.Handler)

func (s *store) inject(f fault) { s.fault.Store(&f) }

func healthy(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) }

func reject(status int, code string) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected</Message></Error>", code)
	}
}

// unreliable throttles, fails, delays and duplicates requests, and loses responses.
func unreliable(seed uint64) fault {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		mu.Lock()
		kind := random.IntN(16)
		mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		again := r.Clone(context.Background())
		r.Body, again.Body = io.NopCloser(bytes.NewReader(body)), io.NopCloser(bytes.NewReader(body))
		switch kind {
		case 0:
			reject(http.StatusServiceUnavailable, "SlowDown")(w, r, next)
		case 1: // applied, but reported as failed for good
			next.ServeHTTP(httptest.NewRecorder(), r)
			reject(http.StatusBadRequest, "Injected")(w, r, next)
		case 2, 3: // a delayed duplicate
			time.AfterFunc(200*time.Millisecond, func() { next.ServeHTTP(httptest.NewRecorder(), again) })
			fallthrough
		default:
			next.ServeHTTP(w, r)
		}
	}
}

func open(t testing.TB, config objstore.Config) *store {
	opened, err := objstore.Open(config)
	check(t, err)
	return &store{Store: opened, config: config}
}

func startDirectory(t testing.TB) *store {
	return open(t, objstore.Config{URL: "file://" + t.TempDir()})
}

func startS3(t testing.TB) *store {
	address := serveS3(t)
	s := open(t, objstore.Config{URL: "s3://" + bucket + "/some/prefix", Endpoint: "http://" + address, Region: region, Credentials: "env"})
	var err error
	s.core, err = minio.NewCore(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, MaxRetries: 1})
	check(t, err)
	check(t, devcluster.Await(t.Context(), "a writable bucket", func(ctx context.Context) error {
		_ = s.core.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
		// A new SeaweedFS accepts one write and stalls the next until it has warmed up.
		return errors.Join(s.Put(ctx, "first", strings.NewReader("x")), s.Put(ctx, "second", strings.NewReader("x")))
	}))
	next := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	next.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	s.inject(healthy)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.fault.Load())(w, r, next) }))
	t.Cleanup(proxy.Close)
	s.proxy = proxy.URL
	return s
}

func serveS3(t testing.TB) (address string) {
	if *weed == "" {
		server := httptest.NewServer(gofakes3.New(s3mem.New()).Server())
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	dir, err := os.MkdirTemp(*weedDir, "ringlog-weed-")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	port := ringlogtest.ClusterPorts(t)
	check(t, os.WriteFile(filepath.Join(dir, "s3.json"), fmt.Appendf(nil,
		`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, accessKey, secretKey), 0o600))
	server := exec.CommandContext(t.Context(), *weed, strings.Fields(`-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false
		-master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=32 -s3 -s3.ip.bind=127.0.0.1 -s3.config=s3.json -s3.port.iceberg=0`)...)
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		server.Args = append(server.Args, fmt.Sprintf("-%s.port=%d", service, port+2*i), fmt.Sprintf("-%s.port.grpc=%d", service, port+2*i+1))
	}
	server.Dir = dir
	check(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	return fmt.Sprint("127.0.0.1:", port)
}

func eachStore(t *testing.T, test func(*testing.T, *store)) {
	t.Parallel()
	t.Run("directory", func(t *testing.T) { test(t, startDirectory(t)) })
	t.Run("s3", func(t *testing.T) { test(t, startS3(t)) })
}

func TestStoreKeepsWholeObjects(t *testing.T) {
	eachStore(t, func(t *testing.T, s *store) {
		ctx, data, got := t.Context(), make([]byte, 9<<20), make([]byte, 50)
		rand.NewChaCha8([32]byte{}).Read(data)
		for _, size := range []int{100, 8 << 20, 8<<20 + 25} {
			key := fmt.Sprint("a/b/", size)
			check(t, s.Put(ctx, key, bytes.NewReader(data[:size])))
			check(t, s.ReadAt(ctx, key, got, int64(size-50)))
			if !bytes.Equal(got, data[size-50:size]) {
				t.Errorf("wrong bytes at the end of %s", key)
			}
			short := s.ReadAt(ctx, key, got, int64(size-10))
			check(t, errors.Join(s.Delete(ctx, objstore.Object{Key: key}), s.Delete(ctx, objstore.Object{Key: key})))
			if gone := s.ReadAt(ctx, key, got, 0); !errors.Is(short, objstore.ErrMissing) || !errors.Is(gone, objstore.ErrMissing) {
				t.Errorf("read past the end: %v; after deletion: %v", short, gone)
			}
		}
		failed := s.Put(ctx, "a/b/failed", io.MultiReader(bytes.NewReader(data), iotest.ErrReader(os.ErrClosed)))
		if left, err := s.List(ctx, "a/"); !errors.Is(failed, os.ErrClosed) || len(left) > 0 || err != nil {
			t.Errorf("a failed upload returned %v and left %v, %v", failed, left, err)
		}
	})
}

func TestListingIsPagedAndHasUnfinishedUploads(t *testing.T) {
	t.Parallel()
	s, ctx := startS3(t), t.Context()
	for i := range 1001 {
		check(t, s.Put(ctx, fmt.Sprint("a/1/", i), strings.NewReader("x")))
	}
	upload, err := s.core.NewMultipartUpload(ctx, bucket, "some/prefix/a/1/unfinished", minio.PutObjectOptions{})
	check(t, err)
	for _, want := range []int{1002, 1001} {
		if objects, err := s.List(ctx, "a/"); len(objects) != want {
			t.Fatalf("%d objects, want %d: %v", len(objects), want, err)
		}
		check(t, s.Delete(ctx, objstore.Object{Key: "a/1/unfinished", Upload: upload}))
	}
}

func TestMalformedURLsAreRejected(t *testing.T) {
	for _, location := range []string{"bucket", "s3://", "s3://key:hidden@bucket", "s3://bucket?x=y", "s3://127.0.0.1:9000/bucket", "file://relative/path", "gs://bucket"} {
		_, err := objstore.Open(objstore.Config{URL: location, Endpoint: "http://127.0.0.1:1"})
		if text := fmt.Sprint(err); !strings.Contains(text, "ringlog.remote.url") || strings.Contains(text, "hidden") {
			t.Errorf("%s: %v", location, err)
		}
	}
}
