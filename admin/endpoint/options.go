package endpoint

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/internal/base/httpguard"
)

// defaultAddress is where the server listens when nothing else is said.
const defaultAddress = "127.0.0.1:9644"

var (
	// ErrNotLoopback is returned by Listen when the address can be reached from
	// other machines and AllowRemote is not set.
	ErrNotLoopback = errors.New("admin: other machines could reach the address")
	// ErrGathererMissing is returned by Listen when Options.Gatherer is nil.
	ErrGathererMissing = errors.New("admin: Gatherer is missing")
	// ErrHealthMissing is returned by Listen when Options.Health is nil.
	ErrHealthMissing = errors.New("admin: Health is missing")
)

// Health is what /livez, /readyz and /healthz say. It is public to whoever reaches the server: no secrets.
type Health struct {
	// Alive, Ready and Healthy choose between 200 and 503 of /livez, /readyz and /healthz: a new process would
	// not help; clients are served; nothing is wrong.
	Alive, Ready, Healthy bool
	// Sentence says in one line how the broker is, and what is wrong if something is.
	Sentence string
	// Details are optional facts for the JSON form.
	Details map[string]any
}

// Options configure a Server. Zero means the default that the field names.
type Options struct {
	// Address is host:port. Default defaultAddress.
	Address string
	// AllowRemote lets Address be other than loopback.
	AllowRemote bool
	// TLS, if set, makes the server use HTTPS.
	TLS *tls.Config
	// Hosts are the names that a Host header may have, besides localhost, the host of Address and IP addresses.
	// "*.example.com" stands for every name below example.com.
	Hosts []string
	// PublicURL, if set, is the address under which a reverse proxy publishes the port. It may have a path.
	PublicURL string
	// Strict applies the strict rules to every request, not only to browsers and Routes.
	Strict bool
	// Protect, if set, wraps the handler of everything but Routes.
	Protect func(http.Handler) http.Handler
	// ProtectStrict, if set, replaces Protect for requests under the strict rules.
	ProtectStrict func(http.Handler) http.Handler
	// Identify, if set, reports whether a request outside the strict rules has a login. Others are Anonymous.
	Identify func(*http.Request) bool
	// ClusterID, if set, gives the value of httpguard.ClusterHeader, or "" while it is unknown.
	ClusterID func() string

	// Gatherer gives the metrics. Required.
	Gatherer prometheus.Gatherer
	// Health gives the state; it returns soon, at the latest when ctx ends. Required.
	Health func(ctx context.Context) Health
	// Diagnose, if set, replaces Health for /healthz. It may cost more.
	Diagnose func(ctx context.Context) Health
	// Probes are further health checks.
	Probes []Probe
	// Resources are served under /v1/.
	Resources []Resource
	// Routes are further handlers, such as the console.
	Routes []Route
	// Profiling serves /debug/pprof/.
	Profiling bool
	// Arguments follow the name of the program in /debug/pprof/cmdline. They must hold no secret.
	Arguments []string

	// RequestTimeout bounds reading one request and writing its answer; a
	// profile may take the seconds that it asks for on top. Default 10 s.
	RequestTimeout time.Duration
	// ProfileTimeout bounds the seconds that a profile may ask for. Default 2 minutes.
	ProfileTimeout time.Duration
	// IdleTimeout closes a connection that asks nothing. Default 1 minute.
	IdleTimeout time.Duration
	// HeaderBytesMax bounds a request's header. Default 16 KiB.
	HeaderBytesMax int
	// ConnectionsMax bounds the open connections; at the limit, new ones evict idle ones. Default 64.
	ConnectionsMax int

	// Logger gets errors of the HTTP server. Default slog.Default().
	Logger *slog.Logger
}

// Bounds of a request's body. Only Routes need one.
const (
	bodyBytesMax      = 4 << 10
	routeBodyBytesMax = 4 << 20
)

// ensureDefaults fills in what is zero.
func (o *Options) ensureDefaults() {
	setDefault(&o.Address, defaultAddress)
	setDefault(&o.RequestTimeout, 10*time.Second)
	setDefault(&o.ProfileTimeout, 2*time.Minute)
	setDefault(&o.IdleTimeout, time.Minute)
	setDefault(&o.HeaderBytesMax, 16<<10)
	setDefault(&o.ConnectionsMax, 64)
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Validate reports everything that is wrong with options whose defaults are
// filled in.
func (o *Options) Validate() error {
	var faults []error
	if _, err := httpguard.ParseProxy(o.PublicURL); err != nil {
		faults = append(faults, fmt.Errorf("admin: PublicURL: %w", err))
	}
	if o.Gatherer == nil {
		faults = append(faults, ErrGathererMissing)
	}
	if o.Health == nil {
		faults = append(faults, ErrHealthMissing)
	}
	for _, timeout := range []struct {
		name  string
		value time.Duration
	}{{"RequestTimeout", o.RequestTimeout}, {"ProfileTimeout", o.ProfileTimeout}, {"IdleTimeout", o.IdleTimeout}} {
		if timeout.value <= 0 {
			faults = append(faults, fmt.Errorf("admin: %s is %v", timeout.name, timeout.value))
		}
	}
	if o.HeaderBytesMax < 0 || o.ConnectionsMax < 0 {
		faults = append(faults, fmt.Errorf("admin: HeaderBytesMax is %d, ConnectionsMax is %d", o.HeaderBytesMax, o.ConnectionsMax))
	}
	if _, _, err := net.SplitHostPort(o.Address); err != nil {
		faults = append(faults, fmt.Errorf("admin: address: %w", err))
	}
	return errors.Join(faults...)
}
