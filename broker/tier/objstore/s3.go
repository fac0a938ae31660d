package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"ringlog/internal/base/goheap"
)

const (
	// partBytes is above S3's minimum of 5 MiB. Its limit of 10,000 parts allows 78 GiB, far more than a segment.
	partBytes = 8 << 20
	// RequestTimeout bounds a request, including its retries and its body.
	RequestTimeout = time.Minute
	// attemptsMax bounds the SDK's retries, which back off after throttling and transient errors.
	attemptsMax  = 5
	abortTimeout = 2 * time.Second
)

var partBuffers goheap.FreeList[[partBytes]byte]

type s3 struct {
	host           string
	options        minio.Options
	client         atomic.Pointer[regionalClient]
	fixedRegion    bool
	transport      http.RoundTripper
	bucket, prefix string
	requests       Requests
	listing        atomic.Int32 // how the server lists uploads
	sawVersions    atomic.Bool  // a response had a version id
	keepsVersions  atomic.Bool  // the deletion of a version was rejected
}

func openS3(location *url.URL, config Config) (Store, error) {
	if err := s3utils.CheckValidBucketNameStrict(location.Host); err != nil {
		return nil, fmt.Errorf("ringlog.remote.url: %w (a server address belongs in ringlog.remote.endpoint)", err)
	}
	endpoint, err := url.Parse(cmp.Or(config.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || len(endpoint.Path) > 1 {
		return nil, errors.New("ringlog.remote.endpoint: expected http://host:port or https://host:port")
	}
	s := &s3{host: endpoint.Host, bucket: location.Host, prefix: strings.TrimPrefix(strings.Trim(location.Path, "/")+"/", "/")}
	s.options = minio.Options{Secure: endpoint.Scheme == "https", Transport: s, MaxRetries: attemptsMax}
	if s.options.Creds, err = findCredentials(config.Credentials); err != nil {
		return nil, err
	}
	if s.transport, err = minio.DefaultTransport(s.options.Secure); err != nil {
		return nil, err
	}
	region, fixed := firstRegion(config, endpoint)
	client, err := s.newClient(region)
	if err != nil {
		return nil, fmt.Errorf("ringlog.remote.endpoint: %w", err)
	}
	s.fixedRegion = fixed
	s.client.Store(client)
	return s, nil
}

// findCredentials never falls back to another source, so only "iam" contacts an instance metadata service.
func findCredentials(source string) (*credentials.Credentials, error) {
	found := credentials.NewEnvAWS()
	switch source {
	case "iam":
		return credentials.NewIAM(""), nil
	case "file":
		found = credentials.NewFileAWSCredentials("", "")
	}
	if value, err := found.GetWithContext(nil); err != nil || value.AccessKeyID == "" || value.SecretAccessKey == "" {
		return nil, errors.Join(errors.New("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or choose another source with ringlog.remote.credentials"), err)
	}
	return found, nil
}

func (s *s3) Requests() *Requests { return &s.requests }

// RoundTrip counts each request of the SDK.
func (s *s3) RoundTrip(request *http.Request) (*http.Response, error) {
	switch {
	case request.Method == http.MethodDelete:
		s.requests.Delete.Add(1)
	case request.Method == http.MethodPut, request.Method == http.MethodPost:
		s.requests.Put.Add(1)
	case request.URL.RawQuery != "", request.Method == http.MethodHead:
		s.requests.List.Add(1)
	default:
		s.requests.Get.Add(1)
	}
	// The SDK detaches its requests for credentials from the deadline of the call.
	ctx, cancel := context.WithTimeout(request.Context(), RequestTimeout+time.Second)
	response, err := s.transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	if version := response.Header.Get("X-Amz-Version-Id"); version != "" && version != "null" {
		s.sawVersions.Store(true)
	}
	copyLifecycle(request, response)
	response.Body = cancelOnClose{response.Body, cancel}
	return response, nil
}

type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (c cancelOnClose) Close() error {
	defer c.cancel()
	return c.ReadCloser.Close()
}

// call runs one request and its retries in the bucket's region, within RequestTimeout.
func (s *s3) call(ctx context.Context, do func(context.Context, *minio.Core) error) error {
	w := watch(ctx, &s.requests)
	defer w.stop()
	return w.explain(s.inRegion(w.ctx, func(core *minio.Core) error { return do(w.ctx, core) }))
}

// explain adds the operation and, for configuration errors, the remedy.
func (s *s3) explain(operation, key string, err error) error {
	if err == nil {
		return nil
	}
	switch code := minio.ToErrorResponse(err).Code; code {
	case "NoSuchKey", "InvalidRange":
		err = ErrMissing
	case "NoSuchBucket":
		err = errors.New("the bucket does not exist; create it or correct ringlog.remote.url")
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken":
		err = fmt.Errorf("%s; check the S3 credentials and their permissions: %w", code, err)
	}
	return fmt.Errorf("%s s3://%s/%s%s: %w", operation, s.bucket, s.prefix, key, err)
}

// readPart returns less than a full buffer only at the end of body.
func readPart(body io.Reader, buffer []byte) ([]byte, error) {
	n, err := io.ReadFull(body, buffer)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		err = nil
	}
	return buffer[:n], err
}

// contentMD5 lets the server reject a body that was corrupted in transit.
func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (s *s3) Put(ctx context.Context, key string, body io.Reader) error {
	buffer := partBuffers.Get()
	defer partBuffers.Put(buffer)
	part, err := readPart(body, buffer[:])
	if err != nil {
		return err
	}
	if len(part) < partBytes {
		return s.explain("put", key, s.putWhole(ctx, key, part))
	}
	return s.explain("put", key, s.putMultipart(ctx, key, part, body))
}

func (s *s3) putWhole(ctx context.Context, key string, data []byte) error {
	return s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		options := minio.PutObjectOptions{DisableContentSha256: true}
		_, err := core.PutObject(ctx, s.bucket, s.prefix+key, bytes.NewReader(data), int64(len(data)), contentMD5(data), "", options)
		return err
	})
}

// get also returns the length of the body, or -1 if it is unknown.
func (s *s3) get(ctx context.Context, core *minio.Core, key string, from, to int64) (io.ReadCloser, int64, error) {
	var options minio.GetObjectOptions
	if err := options.SetRange(from, to-1); err != nil {
		return nil, 0, err
	}
	body, info, _, err := core.GetObject(ctx, s.bucket, s.prefix+key, options)
	return body, info.Size, err
}

// stream is a response body that counts as stalled only while it is being read.
type stream struct {
	io.ReadCloser
	watchdog *watchdog
}

func (s stream) Read(dst []byte) (int, error) {
	s.watchdog.restart()
	defer s.watchdog.pause()
	n, err := s.ReadCloser.Read(dst)
	return n, s.watchdog.explain(err)
}

func (s *s3) Stream(ctx context.Context, key string, from, to int64) (io.ReadCloser, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, RequestTimeout, errTimeout)
	body := stream{watchdog: watch(ctx, &s.requests)}
	defer body.watchdog.pause()
	err := s.inRegion(body.watchdog.ctx, func(core *minio.Core) (err error) {
		body.ReadCloser, _, err = s.get(body.watchdog.ctx, core, key, from, to)
		return err
	})
	if err != nil {
		defer cancel()
		return nil, s.explain("get", key, body.watchdog.explain(err))
	}
	return cancelOnClose{body, cancel}, nil
}

func (s *s3) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	return s.explain("get", key, s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		body, length, err := s.get(ctx, core, key, position, position+int64(len(dst)))
		if err != nil {
			return err
		}
		defer body.Close()
		if 0 <= length && length < int64(len(dst)) {
			return ErrMissing
		}
		_, err = io.ReadFull(body, dst)
		return err
	}))
}

func (s *s3) List(ctx context.Context, prefix string) ([]Object, error) {
	objects, err := s.listObjects(ctx, prefix, "")
	return s.withUploads(ctx, prefix, objects, err)
}

// withUploads completes the result of listObjects.
func (s *s3) withUploads(ctx context.Context, prefix string, objects []Object, err error) ([]Object, error) {
	if err != nil {
		return nil, s.explain("list", prefix, err)
	}
	uploads, err := s.listUploads(ctx, prefix)
	if err == nil {
		objects, err = s.resolveMarkers(ctx, append(objects, uploads...))
	}
	if err != nil {
		return nil, s.explain("list uploads", prefix, err)
	}
	return objects, nil
}

// listObjects limits the time between pages, because a long listing may take any time.
func (s *s3) listObjects(ctx context.Context, prefix, startAfter string) (objects []Object, err error) {
	w := watch(ctx, &s.requests)
	defer w.stop()
	err = s.inRegion(w.ctx, func(core *minio.Core) error {
		objects = nil
		for object := range core.ListObjectsIter(w.ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + prefix, StartAfter: startAfter, Recursive: true}) {
			if object.Err != nil {
				return object.Err
			}
			objects = append(objects, Object{Key: strings.TrimPrefix(object.Key, s.prefix)})
			w.restart()
		}
		return w.ctx.Err() // a cancelled listing ends without an error
	})
	return objects, w.explain(err)
}

func (s *s3) Delete(ctx context.Context, object Object) error {
	if object.Upload != "" {
		return s.explain("abort upload", object.Key, s.abort(ctx, object))
	}
	return s.explain("delete", object.Key, s.remove(ctx, object.Key))
}

// remove accepts the 404 with which Google Cloud Storage reports an object that is already gone.
func (s *s3) remove(ctx context.Context, key string) error {
	return s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		return unless("NoSuchKey", core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	})
}

// unless drops the S3 error with the given code.
func unless(code string, err error) error {
	if minio.ToErrorResponse(err).Code == code {
		return nil
	}
	return err
}
