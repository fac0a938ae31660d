// Package objstore stores immutable objects in S3 or in a directory.
//
// This package is implementation, and can change in any release.
package objstore

import (
	"context"
	"errors"
	"io"
	"net/url"
	"path/filepath"
	"sync/atomic"
)

// ErrMissing is returned when an object does not exist or is shorter than the requested range.
var ErrMissing = errors.New("object is missing or truncated")

// Object names a stored object or, if Upload is set, an unfinished upload.
type Object struct{ Key, Upload string }

// Store is safe for concurrent use. Keys are slash-separated paths.
type Store interface {
	// Put stores body durably. The object appears whole or not at all.
	Put(ctx context.Context, key string, body io.Reader) error
	// ReadAt fills dst from position on.
	ReadAt(ctx context.Context, key string, dst []byte, position int64) error
	// List returns the objects and unfinished uploads below prefix, which ends in a slash.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Delete succeeds if the object is already gone.
	Delete(ctx context.Context, object Object) error
	// Requests returns the store's counters.
	Requests() *Requests
}

// Streamer is implemented by a Store for which one long read is cheaper than many short ones.
type Streamer interface {
	// Stream returns the bytes in [from, to), or fewer if the object is shorter. Reads fail after RequestTimeout.
	Stream(ctx context.Context, key string, from, to int64) (io.ReadCloser, error)
}

// Auditor is implemented by a Store that has rules of its own for keeping and deleting objects.
type Auditor interface {
	// Warnings describes the rules that keep deleted objects below prefix for ever, or lose others.
	Warnings(ctx context.Context, prefix string) []string
}

// Versioner is implemented by a Store in which Delete may leave a marker that slows listings down.
type Versioner interface {
	// ListAfter is List, but may omit the keys up to after.
	ListAfter(ctx context.Context, prefix, after string) ([]Object, error)
	// Erase is Delete, but if allowed removes the latest version for good and leaves no marker.
	Erase(ctx context.Context, key string) error
}

// Requests counts the requests sent to a store, including retries.
type Requests struct {
	Put, Get, List, Delete atomic.Int64
	// Stalled is the number of calls that are waiting for the store, and have been for stallTime.
	Stalled atomic.Int64
}

// Config holds the values of the ringlog.remote settings.
type Config struct{ URL, Endpoint, Region, Credentials string }

// Open checks the configuration and returns its store, without contacting it.
func Open(config Config) (Store, error) {
	switch u, err := url.Parse(config.URL); {
	case err != nil || u.User != nil || u.RawQuery != "" || u.Fragment != "":
	case u.Scheme == "s3" && u.Host != "":
		return openS3(u, config)
	case u.Scheme == "file" && u.Host == "" && filepath.IsAbs(u.Path):
		return withDeadline(&directory{root: filepath.Clean(u.Path)}), nil
	}
	return nil, errors.New("ringlog.remote.url: expected s3://bucket/prefix or file:///directory, without credentials or a query")
}
