// Package schemas converts Avro, Protobuf and JSON Schema records to and from JSON, with schemas from a registry that has
// Confluent's HTTP API. Records and schemas are untrusted: size, nesting and output are bounded.
//
// This package is implementation, and can change in any release.
package schemas

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"ringlog/internal/base/textfile"
)

const (
	// RecordBytesMax is the largest key or value that is decoded.
	RecordBytesMax = 256 << 10

	depthMax       = 64
	outputBytesMax = 1 << 20
	schemaBytesMax = 512 << 10 // of a schema with all that it refers to
	referencesMax  = 64
	cacheBytesMax  = 2 << 20 // of schema text
	entryBytesMin  = 4 << 10
	lookupsMax     = 8        // by one Decoder
	totalBytesMax  = 16 << 20 // of output by one Decoder
	lookupTimeout  = 2 * time.Second
	retryAfter     = 10 * time.Second
)

// ErrUnavailable means that a schema could not be looked up, so the data may well be valid. Any other error of a
// Decoder, including an id that the registry does not know, means that the data does not decode.
var ErrUnavailable = errors.New("the schema registry is unavailable")

// ErrNotFound means that the registry has no such schema, subject or version.
var ErrNotFound = errors.New("not found in the schema registry (status 404)")

var (
	errTruncated = errors.New("the data ends before the schema does")
	errTooLarge  = errors.New("the decoded record is too large or too deeply nested")
)

// Registry is a client with a cache. It is safe for concurrent use.
type Registry struct {
	// Timeout replaces lookupTimeout if it is longer. Set it before the first lookup.
	Timeout time.Duration

	// decoding is held while a Protobuf message is in memory.
	decoding sync.Mutex
	// encoding is held while JSON input is in memory, which expands as much.
	encoding chan struct{}

	base   string
	user   *url.Userinfo
	client *http.Client
	// compiling is held while a Protobuf schema or a JSON Schema is compiled.
	compiling chan struct{}

	mu         sync.Mutex
	cache      map[schemaKey]*entry
	cacheBytes int
}

// entry is a compiled schema, or why there is none.
type entry struct {
	format   string
	decode   func(data []byte) ([]byte, error)
	avro     *avroType
	protobuf *protoSchema
	bytes    int
	err      error
	retryAt  time.Time
	// unwritable is why no record may be encoded with the schema.
	unwritable error
}

// New returns a client of the registry at an http or https URL, which may include a user and a password.
func New(address string) (*Registry, error) {
	at, err := url.Parse(textfile.Unquote(address))
	if err != nil || at.Scheme != "http" && at.Scheme != "https" || at.Host == "" || at.RawQuery != "" || at.Fragment != "" || strings.Contains(at.Host, ",") {
		return nil, errors.New("expected one URL such as https://user:password@registry.example.org:8081") // the value may hold a password
	}
	if at.User == nil && strings.Contains(at.EscapedPath(), "@") { // the password would be taken for a port and a path
		return nil, errors.New("write / in a user or password as %2F, and @ in a path as %40")
	}
	user := at.User
	at.User = nil
	return &Registry{base: strings.TrimSuffix(at.String(), "/"), user: user, compiling: make(chan struct{}, 1), encoding: make(chan struct{}, 1), cache: map[schemaKey]*entry{}, client: &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Decoder decodes the records of one request. It bounds their output, and the number and total time of their lookups.
type Decoder struct {
	Registry *Registry
	// Unbounded lifts these bounds. Those of each record and each lookup remain.
	Unbounded bool
	lookups   int
	output    int
	deadline  time.Time
}

// Decode returns data as JSON, and its format: avro, protobuf or json. REQUIRES: data has an ID, or is from Frame.
func (d *Decoder) Decode(ctx context.Context, data []byte) (text []byte, format string, err error) {
	id, payload := splitFrame(data)
	if len(data) > RecordBytesMax {
		return nil, "", fmt.Errorf("schema %s: records above %d KiB are not decoded", id, RecordBytesMax>>10)
	}
	if d.Unbounded && ctx.Err() != nil {
		return nil, "", fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
	if ctx.Err() != nil || !d.Unbounded && d.output >= totalBytesMax {
		return nil, "", fmt.Errorf("schema %s: too much to decode in one request; open the record", id)
	}
	e := d.lookup(ctx, id)
	if err = e.err; err == nil {
		text, err = d.Registry.decode(e, payload)
		d.output += len(text)
	}
	if err != nil {
		return nil, "", fmt.Errorf("schema %s: %w", id, err)
	}
	return text, e.format, nil
}

// decode runs one Protobuf decoder at a time: a message can take a hundred times its size before that can be checked.
func (r *Registry) decode(e *entry, payload []byte) ([]byte, error) {
	if e.format == "protobuf" {
		r.decoding.Lock()
		defer r.decoding.Unlock()
	}
	return e.decode(payload)
}

func (r *Registry) cached(id schemaKey) *entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cache[id]
}

func (d *Decoder) lookup(ctx context.Context, id schemaKey) *entry {
	r := d.Registry
	e := r.cached(id)
	if e != nil && (e.err == nil || time.Now().Before(e.retryAt)) {
		return e
	}
	if d.lookups++; d.lookups == 1 || d.Unbounded {
		d.deadline = time.Now().Add(max(lookupTimeout, d.Registry.Timeout))
	} else if d.lookups > lookupsMax || time.Now().After(d.deadline) {
		return &entry{err: errors.New("not looked up yet; reload the page")}
	}
	bounded, cancel := context.WithDeadline(ctx, d.deadline)
	defer cancel()
	e = &entry{retryAt: time.Now().Add(retryAfter)}
	if e.err = r.load(bounded, id, e); ctx.Err() == nil {
		r.store(id, e)
	}
	return e
}

// store evicts arbitrary entries when the cache is full.
func (r *Registry) store(id schemaKey, e *entry) {
	e.bytes = max(e.bytes, entryBytesMin)
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.cache[id]; old != nil {
		r.cacheBytes -= old.bytes
		delete(r.cache, id)
	}
	for other, old := range r.cache {
		if r.cacheBytes+e.bytes <= cacheBytesMax {
			break
		}
		r.cacheBytes -= old.bytes
		delete(r.cache, other)
	}
	r.cache[id], r.cacheBytes = e, r.cacheBytes+e.bytes
}

// source is a schema's text under the name by which others refer to it.
type source struct{ name, text string }

func (r *Registry) load(ctx context.Context, id schemaKey, e *entry) error {
	root, err := r.get(ctx, id.path())
	if err != nil {
		return err
	}
	e.unwritable = root.Rules.checkWritable()
	if root.Type == "JSON" {
		e.format, e.decode = "json", decodeJSON
		return nil
	}
	sources, size, err := r.sources(ctx, "schema-"+id.String()+".proto", root)
	if err != nil {
		return err
	}
	switch e.bytes = size; root.Type {
	case "", "AVRO":
		e.avro, err = compileAvro(sources)
		e.format, e.decode = "avro", e.avro.decode
	case "PROTOBUF":
		e.format = "protobuf"
		err = r.loadProtobuf(ctx, sources, e)
	default:
		err = fmt.Errorf("unsupported schema type %.40q", root.Type)
	}
	return err
}

// sources returns a schema and its references, each after those it refers to, and their size.
func (r *Registry) sources(ctx context.Context, name string, root Version) (sources []source, size int, err error) {
	var collect func(name string, d Version) error
	seen := map[string]bool{}
	collect = func(name string, d Version) error {
		if size += len(d.Schema); size > schemaBytesMax || len(seen) > referencesMax {
			return errors.New("the schema and its references are too large")
		}
		for _, to := range d.References {
			if seen[to.Name] {
				continue
			}
			seen[to.Name] = true
			next, err := r.get(ctx, fmt.Sprintf("%s/%d?deleted=true", versionsPath(to.Subject), to.Version))
			if err == nil {
				err = collect(to.Name, next)
			}
			if err != nil {
				return err
			}
		}
		sources = append(sources, source{name, d.Schema})
		return nil
	}
	err = collect(name, root)
	return sources, size, err
}

// compile runs one compiler at a time.
func (r *Registry) compile(ctx context.Context, run func() error) (err error) {
	select {
	case r.compiling <- struct{}{}:
		defer func() { <-r.compiling }()
	case <-ctx.Done():
		return fmt.Errorf("%w: another schema is being compiled", ErrUnavailable)
	}
	defer recoverSchema(&err)
	return run()
}

// recoverSchema turns a panic into an error. Protobuf's reflection panics if a schema redefines a built-in type.
func recoverSchema(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("cannot apply the schema: %.200v", cause)
	}
}

func (r *Registry) get(ctx context.Context, path string) (Version, error) {
	return fetch[Version](ctx, r, path, 2*schemaBytesMax)
}

func fetch[T Version | []string | []int](ctx context.Context, r *Registry, path string, bytesMax int64) (d T, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.base+path, nil)
	if err != nil {
		return d, err
	}
	if r.user != nil {
		password, _ := r.user.Password()
		request.SetBasicAuth(r.user.Username(), password)
	}
	response, err := r.client.Do(request)
	if err != nil {
		return d, fmt.Errorf("%w: %w", ErrUnavailable, errors.Unwrap(err))
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return d, ErrNotFound
	}
	if response.StatusCode != http.StatusOK {
		return d, fmt.Errorf("%w: status %d", ErrUnavailable, response.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, bytesMax)).Decode(&d); err != nil {
		return d, fmt.Errorf("%w: its response is malformed or too large: %w", ErrUnavailable, err)
	}
	return d, nil
}

func decodeJSON(data []byte) ([]byte, error) {
	var out bytes.Buffer
	err := json.Compact(&out, data)
	return out.Bytes(), err
}
