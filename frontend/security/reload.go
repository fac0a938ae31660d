package security

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/auth/tlsconn"
)

const (
	reloadInterval = time.Second
	// rejectionLogInterval is how often an unchanged rejection is logged again.
	rejectionLogInterval = time.Minute
)

// TLSFiles is the certificate, key and trust store of one port. It adopts replaced files unless they are invalid.
type TLSFiles struct {
	port     string
	log      *slog.Logger
	settings scope
	load     func(KeyStoreOverrides) (*tls.Config, error)
	inspect  func(*tls.Config, time.Time) defects
	anyHost  bool // dialers do not check host names

	current   atomic.Pointer[tls.Config]
	rejection atomic.Pointer[error]

	mu             sync.Mutex // held during a reload
	loaded, logged time.Time
	overrides      KeyStoreOverrides
}

// open loads the files for the first time and registers them with the authority. If a dynamic key store is unusable, the
// port starts with the node's own, so that an operator can reach it. Reloads go on trying and reporting the dynamic one.
func (f *TLSFiles) open(a *Authority) error {
	f.overrides = a.KeyStores.Overrides
	config, err := f.load(f.overrides)
	if err != nil && f.keyStore(f.overrides) != f.keyStore(nil) {
		rejection := err
		f.rejection.Store(&rejection)
		if config, err = f.load(nil); err != nil {
			err = fmt.Errorf("neither key store is usable: the dynamic one: %w; that of the file or flags: %w", rejection, err)
		}
	}
	if err != nil {
		return err
	}
	f.current.Store(config)
	a.KeyStores.ports = append(a.KeyStores.ports, f)
	return nil
}

// Config returns a configuration whose GetConfigForClient has the current files. Dialers must call that with nil.
func (f *TLSFiles) Config() *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		f.reload(time.Now())
		if hello == nil {
			return tlsconn.VerifyLikeKafka(f.current.Load(), !f.anyHost), nil
		}
		return enforceCiphers(f.current.Load(), hello), nil
	}}
}

// PeerDefects returns why peers reject the certificate in use, and why they might, depending on their clocks and trust stores.
func (f *TLSFiles) PeerDefects() (certain, possible error) {
	d := f.inspect(f.current.Load(), time.Now())
	if err := errors.Join(d.serverAuth, d.clientAuth, d.name); err != nil {
		certain = fmt.Errorf("%w: %w", ErrPeerCertificate, err)
	}
	return certain, errors.Join(d.notYetValid, d.chain)
}

// reload reads the files again, at most every reloadInterval.
func (f *TLSFiles) reload(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.loaded) < reloadInterval {
		return
	}
	f.loaded = now
	current := f.current.Load()
	next, err := f.load(f.overrides)
	if err == nil && !sameFiles(next, current) {
		err = f.inspect(next, now).beyond(f.inspect(current, now))
	}
	if err != nil {
		if last := f.rejection.Swap(&err); last == nil || (*last).Error() != err.Error() || now.Sub(f.logged) >= rejectionLogInterval {
			f.logged = now
			f.log.Error("cannot reload TLS files; the previous ones stay in use", "listener", f.port, "error", err)
		}
		return
	}
	f.adopt(next, now)
}

// adopt serves files that have passed the checks. REQUIRES: f.mu is held.
func (f *TLSFiles) adopt(next *tls.Config, now time.Time) {
	current := f.current.Swap(next)
	changed := !sameFiles(next, current)
	if rejected := f.rejection.Swap(nil) != nil; changed || rejected {
		f.log.Info("TLS files reloaded", "listener", f.port, "expires", next.Certificates[0].Leaf.NotAfter)
	}
	if changed && f.inspect(withTrustOf(next, current), now).beyond(f.inspect(next, now)) != nil {
		f.log.Warn("the peer certificate and its CA were replaced together: brokers reject it until they trust that CA", "listener", f.port)
	}
}

func sameFiles(a, b *tls.Config) bool {
	return slices.EqualFunc(a.Certificates[0].Certificate, b.Certificates[0].Certificate, bytes.Equal) && a.RootCAs.Equal(b.RootCAs)
}

func withTrustOf(config, other *tls.Config) *tls.Config {
	return &tls.Config{Certificates: config.Certificates, RootCAs: other.RootCAs}
}

// ReloadTLS checks the files of every port. Call it periodically: brokers keep their connections, so a handshake may be months away.
func (a *Authority) ReloadTLS() {
	for _, f := range a.KeyStores.ports {
		f.reload(time.Now())
	}
}

// RejectedTLS names the ports whose files on disk are invalid, and which use earlier ones.
func (a *Authority) RejectedTLS() (ports []string) {
	for _, f := range a.KeyStores.ports {
		if f.rejection.Load() != nil {
			ports = append(ports, f.port)
		}
	}
	return ports
}

// SkipsHostCheck reports whether dialers accept a certificate for any host. f may be nil.
func (f *TLSFiles) SkipsHostCheck() bool { return f != nil && f.anyHost }
