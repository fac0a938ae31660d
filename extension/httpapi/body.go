package httpapi

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"ringlog/extension"
	"ringlog/internal/base/goheap"
)

const (
	// bodyFactor is the request memory for each byte of a body: itself, its records and their batches.
	bodyFactor = 4
	// Memory for a body of unknown length is reserved for these sizes, and then for the limit. No further step
	// waits, because what has been read is not accounted for meanwhile.
	firstStepBytes, secondStepBytes = 16 << 10, 256 << 10
)

// withBody calls use with the whole decompressed body, under request memory. use may change the bytes, but
// must not keep them.
func (x *exchange) withBody(use func(body []byte) error) error {
	limit, size := x.options.BodyBytesMax, firstStepBytes
	tooLarge := func() error {
		return fail(extension.ErrTooLarge, "the body is larger than %d bytes (%s)", limit, BodySetting)
	}
	encoding := strings.ToLower(x.r.Header.Get("Content-Encoding"))
	switch {
	case encoding != "" && encoding != "identity" && encoding != "gzip":
		return fail(codeMediaType, "Content-Encoding %.64q is not supported; use gzip or none", encoding)
	case x.r.ContentLength > int64(limit):
		return tooLarge()
	case x.r.ContentLength >= 0 && encoding != "gzip":
		size = int(x.r.ContentLength)
	}
	release, err := x.session.Reserve(x.ctx, bodyFactor*size) // also checks the login before the body is read
	if err != nil {
		return err
	}
	defer func() { release() }()
	var source io.Reader = x.r.Body
	if encoding == "gzip" {
		if source, err = gzip.NewReader(io.LimitReader(source, int64(limit))); err != nil {
			return unreadable("the body is not gzip data", err)
		}
	}
	body := goheap.Bytes.Grow(nil, size+1) // the spare byte lets a read find the end
	defer func() { goheap.Bytes.Recycle(body) }()
	for {
		n, err := source.Read(body[len(body):min(cap(body), size+1)])
		switch body = body[:len(body)+n]; {
		case len(body) > limit:
			return tooLarge()
		case err == io.EOF:
			if len(body) < size {
				x.resize(len(body))
			}
			return use(slices.Clip(body))
		case err != nil:
			return unreadable("cannot read the body", err)
		case len(body) > size && x.resize(min(4*size, limit)):
			size = min(4*size, limit)
		case len(body) > size:
			if size = limit; len(body) < secondStepBytes {
				size = min(secondStepBytes, limit)
			}
			release()
			release = func() {}
			larger, err := x.session.Reserve(x.ctx, bodyFactor*size)
			if err != nil {
				return err
			}
			release = larger
		}
		if len(body) == cap(body) {
			body = goheap.Bytes.Grow(body, min(4*len(body), size+1))
		}
	}
}

// resize adapts the reservation to a body of that size, if that needs no wait.
func (x *exchange) resize(size int) bool {
	session, ok := x.session.(interface{ Resize(bytes int) bool })
	return ok && session.Resize(bodyFactor*size)
}

// unreadable tells a stalled upload, which the client may repeat, from a malformed one.
func unreadable(what string, err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fail(extension.ErrUnavailable, "the body stopped arriving; nothing was stored")
	}
	return invalid("%s: %v", what, err)
}

// withoutBOM drops the byte order mark that Windows tools write, and rejects UTF-16.
func withoutBOM(body []byte) ([]byte, error) {
	if bytes.HasPrefix(body, []byte{0xff, 0xfe}) || bytes.HasPrefix(body, []byte{0xfe, 0xff}) || len(body) > 1 && (body[0] == 0 || body[1] == 0) {
		return nil, invalid("the body is UTF-16 or binary; JSON must be UTF-8")
	}
	return bytes.TrimPrefix(body, []byte{0xef, 0xbb, 0xbf}), nil
}
