// Package httpapi is the HTTP frontend, specified in openapi.yaml. It reaches the broker only through package extension.
//
// This package is implementation, and can change in any release.
package httpapi

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"ringlog/extension"
	"ringlog/internal/base/params"
)

// Names of the settings that error messages mention.
const (
	HostsSetting   = "http-allowed-hosts"
	OriginsSetting = "http-allowed-origins"
	BodySetting    = "ringlog.http.body.max.bytes"
)

// Options configures the frontend.
type Options struct {
	// Hosts are the names accepted in the Host header, besides IP addresses and localhost.
	Hosts []string
	// Origins may send cross-origin requests.
	Origins      []string
	BodyBytesMax int
}

//go:embed openapi.yaml
var specification []byte

type route struct {
	method, path string
	parameters   []string // of the query
	serve        func(*exchange) error
}

const partitionPath = "/v1/topics/{topic}/partitions/{partition}"

var routes = []route{
	{"GET", "/v1/openapi.yaml", nil, (*exchange).specification},
	{"GET", "/v1/topics", nil, (*exchange).listTopics},
	{"POST", "/v1/topics", nil, (*exchange).createTopic},
	{"GET", "/v1/topics/{topic}", nil, (*exchange).describeTopic},
	{"POST", "/v1/topics/{topic}/records", []string{"key"}, (*exchange).produce},
	{"POST", partitionPath + "/records", []string{"key"}, (*exchange).produce},
	{"GET", partitionPath + "/records", []string{"offset", "cursor", "isolation", "encoding", "max_wait_ms", "max_bytes", "max_records"}, (*exchange).consume},
	{"GET", partitionPath + "/records/{offset}", []string{"isolation"}, (*exchange).rawValue},
	{"GET", partitionPath + "/tail", []string{"offset", "cursor", "isolation", "encoding"}, (*exchange).tail},
	{"GET", "/v1/groups/{group}/topics/{topic}/offsets", []string{"format"}, (*exchange).committed},
	{"POST", "/v1/groups/{group}/topics/{topic}/offsets", nil, (*exchange).commit},
	{"POST", queuePath + "/fetch", []string{"encoding", "max_wait_ms", "max_records", "start"}, (*exchange).fetchJobs},
	{"POST", queuePath + "/renew", nil, (*exchange).renewJobs},
	{"POST", queuePath + "/acknowledge", nil, (*exchange).acknowledgeJobs},
}

// exchange is one request.
type exchange struct {
	options *Options
	ctx     context.Context
	w       http.ResponseWriter
	r       *http.Request
	session extension.Session
	query   url.Values
	// stored says where the records of a failed produce are.
	stored []extension.Position
	// settled has the result of each acknowledgement.
	settled []jobResult
}

type exchangeKey struct{}

// New returns the handler for extension.Frontend.HTTP.
func New(options Options) func(http.ResponseWriter, *http.Request, extension.Session) {
	byPath := map[string]map[string]route{"/": nil}
	for _, r := range routes {
		if byPath[r.path] == nil {
			byPath[r.path] = map[string]route{}
		}
		byPath[r.path][r.method] = r
	}
	mux := http.NewServeMux()
	for path, methods := range byPath {
		mux.HandleFunc(path, func(_ http.ResponseWriter, r *http.Request) {
			x := r.Context().Value(exchangeKey{}).(*exchange)
			x.r = r
			x.finish(x.dispatch(methods))
		})
	}
	return func(w http.ResponseWriter, r *http.Request, session extension.Session) {
		x := &exchange{options: &options, ctx: r.Context(), w: w, r: r, session: session}
		header := w.Header()
		header.Set("Cache-Control", "no-store")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		if answered, err := x.checkBrowser(); answered || err != nil {
			x.finish(err)
			return
		}
		mux.ServeHTTP(w, r.WithContext(context.WithValue(x.ctx, exchangeKey{}, x)))
	}
}

func (x *exchange) dispatch(methods map[string]route) (err error) {
	route, found := methods[x.r.Method]
	switch {
	case methods == nil:
		return fail(extension.ErrNotFound, "no such path; /v1/openapi.yaml describes the API")
	case !found:
		allowed := strings.Join(slices.Sorted(maps.Keys(methods)), ", ")
		x.w.Header().Set("Allow", allowed)
		return fail(codeMethod, "this path takes %s", allowed)
	}
	if x.query, err = params.Texts(route.parameters...).Parse(x.r); err != nil {
		return invalid("%v", err)
	}
	if err := x.login(); err != nil {
		return err
	}
	return route.serve(x)
}

// login leaves a request without credentials to the session, which rejects it if the listener requires them.
func (x *exchange) login() error {
	var c extension.Credentials
	scheme, token, _ := strings.Cut(x.r.Header.Get("Authorization"), " ")
	switch user, password, basic := x.r.BasicAuth(); {
	case scheme == "":
		return nil
	case basic:
		c.User, c.Password = user, password
	case strings.EqualFold(scheme, "Bearer") && token != "":
		c.Token = strings.TrimSpace(token)
	default:
		return fail(extension.ErrUnauthenticated, "the Authorization header is not a valid Basic or Bearer login")
	}
	return x.session.Login(x.ctx, c)
}

func (x *exchange) specification() error {
	x.w.Header().Set("Content-Type", "application/yaml")
	return x.write(specification)
}

// write sends part of a response that has begun.
func (x *exchange) write(data []byte) error {
	if _, err := x.w.Write(data); err != nil {
		return fmt.Errorf("%w: %w", errDisconnected, err)
	}
	return nil
}

// number parses a parameter of the path or query.
func number(name, text string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		return 0, invalid("%s: %.64q is not an integer from %d to %d", name, text, least, most)
	}
	return n, nil
}
