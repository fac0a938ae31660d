package endpoint

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"ringlog/internal/base/httpguard"
	"ringlog/internal/base/params"
)

// Server is a running admin server. Its methods may be called from any goroutine.
type Server struct {
	http   *http.Server
	socket net.Listener
	ended  chan error // receives the result of Serve, once
}

// Listen starts a server. ctx bounds only the listening itself. An address
// that other machines can reach is refused with ErrNotLoopback unless allowed;
// what counts is the address that was really bound, not its name.
func Listen(ctx context.Context, options Options) (*Server, error) {
	options.ensureDefaults()
	if err := options.Validate(); err != nil {
		return nil, err
	}
	if !options.AllowRemote {
		if err := RequireLoopback(ctx, options.Address); err != nil {
			return nil, err
		}
	}
	var config net.ListenConfig
	socket, err := config.Listen(ctx, "tcp", options.Address)
	if err != nil {
		return nil, fmt.Errorf("admin: listen: %w", err)
	}
	if !options.AllowRemote && !socket.Addr().(*net.TCPAddr).IP.IsLoopback() {
		// The name meant something else the second time.
		return nil, errors.Join(fmt.Errorf("%w: %s", ErrNotLoopback, socket.Addr()), socket.Close())
	}
	s := &Server{
		http: &http.Server{
			Handler:           newGuard(&options, builtInHandler(&options)),
			ReadHeaderTimeout: options.RequestTimeout,
			ReadTimeout:       options.RequestTimeout,
			WriteTimeout:      options.RequestTimeout,
			IdleTimeout:       options.IdleTimeout,
			MaxHeaderBytes:    options.HeaderBytesMax,
			ErrorLog:          slog.NewLogLogger(options.Logger.Handler(), slog.LevelWarn),
		},
		socket: socket,
		ended:  make(chan error, 1),
	}
	socket = httpguard.Limit(s.http, socket.(*net.TCPListener), options.ConnectionsMax)
	if options.TLS != nil {
		socket = tls.NewListener(socket, options.TLS)
	}
	go func() { s.ended <- s.http.Serve(socket) }()
	return s, nil
}

// RequireLoopback checks every address that the host may mean, before
// anything is bound, so that nothing is ever reachable for a moment.
func RequireLoopback(ctx context.Context, address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("admin: address: %w", err)
	}
	if host == "" {
		return fmt.Errorf("%w: %q means every interface", ErrNotLoopback, address)
	}
	addresses, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return fmt.Errorf("admin: address: %w", err)
	}
	for _, a := range addresses {
		if !a.IP.IsLoopback() {
			return fmt.Errorf("%w: %s", ErrNotLoopback, a.IP)
		}
	}
	return nil
}

// Addr returns the address that the server listens at.
func (s *Server) Addr() net.Addr { return s.socket.Addr() }

// Shutdown stops accepting, waits for requests in progress until ctx ends, and
// then cuts them off.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	if served := <-s.ended; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	s.ended <- http.ErrServerClosed // for another Shutdown
	return err
}

// builtInHandler serves everything but Options.Routes.
func builtInHandler(options *Options) http.Handler {
	mux := http.NewServeMux()
	// The next four paths ignore unknown parameters. Monitors add their own, and would take a rejection for an outage.
	// Sooner than the server's own write timeout, or nobody would read why.
	mux.Handle("GET /metrics", http.TimeoutHandler(metricsHandler(options), options.RequestTimeout*3/4, "admin: the metrics take too long\n"))
	diagnose := options.Diagnose
	if diagnose == nil {
		diagnose = options.Health
	}
	mux.Handle("GET /livez", healthHandler(options, options.Health, func(h *Health) bool { return h.Alive }))
	mux.Handle("GET /readyz", healthHandler(options, options.Health, func(h *Health) bool { return h.Ready }))
	mux.Handle("GET /healthz", healthHandler(options, diagnose, func(h *Health) bool { return h.Healthy }))
	for _, probe := range options.Probes {
		parameters := params.Texts("format")
		if probe.BeginWait != nil {
			parameters = parameters.Texts("wait")
		}
		mux.Handle("GET "+probe.Path, taking(parameters, probeHandler(options, probe)))
	}
	for i := range options.Resources {
		resource := &options.Resources[i]
		handler := resourceHandler(options, resource)
		if !resource.Public {
			handler = requireLogin(handler)
		}
		mux.Handle("GET /v1/"+resource.Name, handler)
	}
	mux.Handle("GET /{$}", taking(nil, indexHandler(options)))
	mux.Handle("GET /v1/{$}", taking(nil, indexHandler(options)))
	mux.HandleFunc("GET /v1/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusNotFound, failed(fmt.Errorf("%w: %s; resources are listed at /v1/", ErrNotFound, r.URL.Path)))
	})
	if options.Profiling {
		profiles := http.NewServeMux()
		profiler{options}.register(profiles)
		mux.Handle("/debug/", requireLogin(profiles))
	}
	return mux
}
