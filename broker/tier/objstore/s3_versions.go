package objstore

import (
	"context"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// isRejected reports whether the server does not allow or support a request, so that repeating it would not help.
func isRejected(err error) bool {
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return true
	}
	return false
}

// ListAfter implements Versioner.
func (s *s3) ListAfter(ctx context.Context, prefix, after string) ([]Object, error) {
	objects, err := s.listObjects(ctx, prefix, s.prefix+after)
	if isRejected(err) {
		return s.List(ctx, prefix)
	}
	return s.withUploads(ctx, prefix, objects, err)
}

// Erase implements Versioner. The permission to delete versions is optional, and an object lock may forbid it too.
func (s *s3) Erase(ctx context.Context, key string) error {
	if !s.sawVersions.Load() || s.keepsVersions.Load() {
		return s.Delete(ctx, Object{Key: key})
	}
	if err := s.removeVersion(ctx, key); !isRejected(err) {
		return s.explain("delete", key, err)
	}
	err := s.Delete(ctx, Object{Key: key})
	s.keepsVersions.Store(err == nil) // expired credentials fail both requests
	return err
}

func (s *s3) removeVersion(ctx context.Context, key string) error {
	return s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		info, err := core.StatObject(ctx, s.bucket, s.prefix+key, minio.StatObjectOptions{})
		if err == nil {
			err = core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{VersionID: info.VersionID})
		}
		if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
			return nil
		}
		return err
	})
}
