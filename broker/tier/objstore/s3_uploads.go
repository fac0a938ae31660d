package objstore

import (
	"bytes"
	"context"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// MarkerSuffix names a small object that stands beside an unfinished upload. MinIO lists uploads
// only by their exact key, which no broker knows once the uploader has died.
const MarkerSuffix = ".upload"

// How a server lists unfinished uploads.
const (
	listingUnknown int32 = iota
	listingByPrefix
	listingByKey
)

// putMultipart uploads part and then the rest of body through the same buffer.
func (s *s3) putMultipart(ctx context.Context, key string, part []byte, body io.Reader) error {
	upload := Object{Key: key}
	err := s.call(ctx, func(ctx context.Context, core *minio.Core) (err error) {
		upload.Upload, err = core.NewMultipartUpload(ctx, s.bucket, s.prefix+key, minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
	if err != nil {
		return err
	}
	marked, err := s.mark(ctx, upload)
	if err == nil {
		err = s.putParts(ctx, upload, part, body)
	}
	// List reports what this cleanup leaves.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	if err != nil {
		_ = s.abort(ctx, upload)
	} else if marked {
		_ = s.remove(ctx, key+MarkerSuffix)
	}
	return err
}

// mark writes the marker of a new upload if the server needs one. The first upload finds that out.
func (s *s3) mark(ctx context.Context, upload Object) (bool, error) {
	if s.listing.Load() == listingUnknown {
		directory, _ := path.Split(upload.Key)
		listed, err := s.listUploads(ctx, directory)
		if err != nil {
			return false, err
		}
		listing := listingByKey
		if slices.Contains(listed, upload) {
			listing = listingByPrefix
		}
		s.listing.CompareAndSwap(listingUnknown, listing)
	}
	if s.listing.Load() == listingByPrefix {
		return false, nil
	}
	return true, s.putWhole(ctx, upload.Key+MarkerSuffix, []byte("\n"))
}

func (s *s3) putParts(ctx context.Context, upload Object, part []byte, body io.Reader) error {
	var parts []minio.CompletePart
	for number := 1; len(part) > 0; number++ {
		options := minio.PutObjectPartOptions{Md5Base64: contentMD5(part), DisableContentSha256: true}
		var stored minio.ObjectPart
		err := s.call(ctx, func(ctx context.Context, core *minio.Core) (err error) {
			stored, err = core.PutObjectPart(ctx, s.bucket, s.prefix+upload.Key, upload.Upload, number, bytes.NewReader(part), int64(len(part)), options)
			return err
		})
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: stored.ETag})
		if part, err = readPart(body, part[:partBytes]); err != nil {
			return err
		}
	}
	return s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		_, err := core.CompleteMultipartUpload(ctx, s.bucket, s.prefix+upload.Key, upload.Upload, parts, minio.PutObjectOptions{})
		return err
	})
}

func (s *s3) listUploads(ctx context.Context, prefix string) (uploads []Object, err error) {
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		keyMarker, idMarker := page.NextKeyMarker, page.NextUploadIDMarker
		if err := s.call(ctx, func(ctx context.Context, core *minio.Core) (err error) {
			page, err = core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, keyMarker, idMarker, "", 1000)
			return unless("NoSuchUpload", err)
		}); err != nil {
			return nil, err
		}
		for _, upload := range page.Uploads {
			if key, ok := strings.CutPrefix(upload.Key, s.prefix); ok && strings.HasPrefix(key, prefix) {
				uploads = append(uploads, Object{key, upload.UploadID})
			}
		}
	}
	return uploads, nil
}

// resolveMarkers replaces each marker by its uploads. A marker without one stays, so that it gets deleted.
func (s *s3) resolveMarkers(ctx context.Context, objects []Object) ([]Object, error) {
	var resolved []Object
	for _, object := range objects {
		key, isMarker := strings.CutSuffix(object.Key, MarkerSuffix)
		if !isMarker {
			resolved = append(resolved, object)
			continue
		}
		s.listing.Store(listingByKey)
		uploads, err := s.listUploads(ctx, key)
		if err != nil {
			return nil, err
		}
		if len(uploads) == 0 {
			resolved = append(resolved, object)
		}
		for _, upload := range uploads {
			if !slices.Contains(objects, upload) {
				resolved = append(resolved, upload)
			}
		}
	}
	return resolved, nil
}

// abort deletes an upload, and only then its marker.
func (s *s3) abort(ctx context.Context, upload Object) error {
	err := s.call(ctx, func(ctx context.Context, core *minio.Core) error {
		return unless("NoSuchUpload", core.AbortMultipartUpload(ctx, s.bucket, s.prefix+upload.Key, upload.Upload))
	})
	if err != nil || s.listing.Load() != listingByKey {
		return err
	}
	return s.remove(ctx, upload.Key+MarkerSuffix)
}
