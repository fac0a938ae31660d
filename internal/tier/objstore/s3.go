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
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// partBytes is above S3's minimum of 5 MiB. Its limit of 10,000 parts allows 78 GiB, far more than a segment.
	partBytes = 8 << 20
	// RequestTimeout bounds one attempt of a request, including its body.
	RequestTimeout = time.Minute
	// attemptsMax bounds the SDK's retries, which back off after throttling and transient errors.
	attemptsMax  = 5
	abortTimeout = 2 * time.Second
)

var partBuffers = sync.Pool{New: func() any { return new([partBytes]byte) }}

type s3 struct {
	core           *minio.Core
	transport      http.RoundTripper
	bucket, prefix string
	requests       Requests
}

func openS3(location *url.URL, config Config) (Store, error) {
	if err := s3utils.CheckValidBucketNameStrict(location.Host); err != nil {
		return nil, fmt.Errorf("ringlog.remote.url: %w (a server address belongs in ringlog.remote.endpoint)", err)
	}
	endpoint, err := url.Parse(cmp.Or(config.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || len(endpoint.Path) > 1 {
		return nil, errors.New("ringlog.remote.endpoint: expected http://host:port or https://host:port")
	}
	s := &s3{bucket: location.Host, prefix: strings.TrimPrefix(strings.Trim(location.Path, "/")+"/", "/")}
	options := &minio.Options{Secure: endpoint.Scheme == "https", Region: config.Region, Transport: s, MaxRetries: attemptsMax}
	if options.Creds, err = findCredentials(config.Credentials); err != nil {
		return nil, err
	}
	if s.transport, err = minio.DefaultTransport(options.Secure); err != nil {
		return nil, err
	}
	if s.core, err = minio.NewCore(endpoint.Host, options); err != nil {
		return nil, fmt.Errorf("ringlog.remote.endpoint: %w", err)
	}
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

// RoundTrip counts each request of the SDK and gives it a deadline.
func (s *s3) RoundTrip(request *http.Request) (*http.Response, error) {
	switch {
	case request.Method == http.MethodDelete:
		s.requests.Delete.Add(1)
	case request.Method != http.MethodGet:
		s.requests.Put.Add(1)
	case request.URL.RawQuery != "":
		s.requests.List.Add(1)
	default:
		s.requests.Get.Add(1)
	}
	ctx, cancel := context.WithTimeout(request.Context(), RequestTimeout)
	response, err := s.transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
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
	buffer := partBuffers.Get().(*[partBytes]byte)
	defer partBuffers.Put(buffer)
	part, err := readPart(body, buffer[:])
	if err != nil {
		return err
	}
	options := minio.PutObjectOptions{DisableContentSha256: true}
	if len(part) < partBytes {
		_, err = s.core.PutObject(ctx, s.bucket, s.prefix+key, bytes.NewReader(part), int64(len(part)), contentMD5(part), "", options)
		return s.explain("put", key, err)
	}
	upload, err := s.core.NewMultipartUpload(ctx, s.bucket, s.prefix+key, options)
	if err != nil {
		return s.explain("put", key, err)
	}
	if err = s.putParts(ctx, s.prefix+key, upload, part, body); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = s.Delete(ctx, Object{key, upload}) // List reports the upload if this fails
	}
	return s.explain("put", key, err)
}

// putParts uploads part and then the rest of body through the same buffer.
func (s *s3) putParts(ctx context.Context, name, upload string, part []byte, body io.Reader) error {
	var parts []minio.CompletePart
	for number := 1; len(part) > 0; number++ {
		options := minio.PutObjectPartOptions{Md5Base64: contentMD5(part), DisableContentSha256: true}
		stored, err := s.core.PutObjectPart(ctx, s.bucket, name, upload, number, bytes.NewReader(part), int64(len(part)), options)
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: stored.ETag})
		if part, err = readPart(body, part[:partBytes]); err != nil {
			return err
		}
	}
	_, err := s.core.CompleteMultipartUpload(ctx, s.bucket, name, upload, parts, minio.PutObjectOptions{})
	return err
}

// get also returns the length of the body, or -1 if it is unknown.
func (s *s3) get(ctx context.Context, key string, from, to int64) (io.ReadCloser, int64, error) {
	var options minio.GetObjectOptions
	if err := options.SetRange(from, to-1); err != nil {
		return nil, 0, err
	}
	body, info, _, err := s.core.GetObject(ctx, s.bucket, s.prefix+key, options)
	return body, info.Size, s.explain("get", key, err)
}

func (s *s3) Stream(ctx context.Context, key string, from, to int64) (io.ReadCloser, error) {
	body, _, err := s.get(ctx, key, from, to)
	return body, err
}

func (s *s3) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	body, length, err := s.get(ctx, key, position, position+int64(len(dst)))
	if err != nil {
		return err
	}
	defer body.Close()
	if 0 <= length && length < int64(len(dst)) {
		return s.explain("get", key, ErrMissing)
	}
	_, err = io.ReadFull(body, dst)
	return s.explain("get", key, err)
}

func (s *s3) List(ctx context.Context, prefix string) (objects []Object, err error) {
	for object := range s.core.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}) {
		if object.Err != nil {
			return nil, s.explain("list", prefix, object.Err)
		}
		objects = append(objects, Object{Key: strings.TrimPrefix(object.Key, s.prefix)})
	}
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		page, err = s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, page.NextKeyMarker, page.NextUploadIDMarker, "", 1000)
		if unlessNoUpload(err) != nil {
			return nil, s.explain("list uploads", prefix, err)
		}
		for _, upload := range page.Uploads {
			if strings.HasPrefix(upload.Key, s.prefix+prefix) {
				objects = append(objects, Object{upload.Key[len(s.prefix):], upload.UploadID})
			}
		}
	}
	return objects, ctx.Err()
}

func (s *s3) Delete(ctx context.Context, object Object) error {
	if object.Upload != "" {
		return s.explain("abort upload", object.Key, unlessNoUpload(s.core.AbortMultipartUpload(ctx, s.bucket, s.prefix+object.Key, object.Upload)))
	}
	return s.explain("delete", object.Key, s.core.RemoveObject(ctx, s.bucket, s.prefix+object.Key, minio.RemoveObjectOptions{}))
}

func unlessNoUpload(err error) error {
	if minio.ToErrorResponse(err).Code == "NoSuchUpload" {
		return nil
	}
	return err
}
