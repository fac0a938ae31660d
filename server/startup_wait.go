package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/admin/health"
	"ringlog/frontend/kafka"
	"ringlog/frontend/security"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// staleNamesTimeout is how long after a restart host names may lead to former addresses. Kubernetes gives its records
// 30 seconds, and each cache on the way can add as much. The remedy of a routine wait and the manual state the value.
const staleNamesTimeout = 2 * time.Minute

// startupWait is the state of a node whose startup waits for other nodes. If that lasts for a session timeout, the node logs
// the remedy, and its Kafka listeners report it to `cluster status`, since no other broker may be running.
//
// Nodes that find each other by name, as pods do, cannot tell outdated DNS from a lost quorum. Until staleNamesTimeout
// they log no error, and report that the wait is recent, for which status advises only patience.
//
// The node's own metadata may be outdated, so it admits nobody: only users from the configuration can log in, and an
// authorizer allows only super users.
type startupWait struct {
	current atomic.Pointer[adminwire.StartupWait] // nil unless the wait is announced

	mu        sync.Mutex
	since     time.Time // zero unless the node waits
	remedy    string    // of the latest report, also after the wait has ended
	logged    string
	listeners listenerGroup
}

// MarshalJSON responds to adminwire.HealthTag.
func (w *startupWait) MarshalJSON() ([]byte, error) {
	return json.Marshal(health.Broker{Waiting: w.current.Load()})
}

// noteWait implements cluster.Options.Waiting.
func (g *metadataGuard) noteWait(report *adminwire.StartupWait) {
	w := &g.wait
	w.mu.Lock()
	defer w.mu.Unlock()
	if report == nil {
		w.end()
		return
	}
	if g.life.started.Load() || g.hold.current.Load() != nil {
		return
	}
	g.describeSelf(report)
	w.remedy = health.WaitRemedy(*report)
	if w.since.IsZero() {
		w.since = time.Now()
	}
	waited := time.Since(w.since)
	if waited < g.config.millis("broker.session.timeout.ms") {
		return
	}
	report.Recent = waited < staleNamesTimeout && g.config.peering.dependsOnDNS()
	if w.remedy != w.logged && !health.IsRoutineWait(*report) {
		g.config.Logger.Error("startup waits for other nodes", "reason", report.Reason, "remedy", w.remedy)
		w.logged = w.remedy
	}
	if w.current.Swap(report) == nil {
		var err error
		if w.listeners, err = g.listenForStatus(context.Background(), cmp.Or(g.found.stored, meta.NewImage()), kafka.Options{Health: w, CloseOnFailedLogin: true}); err != nil {
			g.config.Logger.Warn("cannot report the wait to ringlog cluster status", "error", err)
		}
	}
}

func (g *metadataGuard) describeSelf(report *adminwire.StartupWait) {
	report.Directory, report.Peers = absolute(g.config.DataDir), g.config.peerList()
	switch {
	case g.found.stored != nil:
		report.Holds, report.LastTerm, report.LastIndex = adminwire.HoldsMetadata, g.found.storedTerm, g.found.stored.Index
	case g.controller != nil: // it has joined in this run
		report.Holds = adminwire.HoldsMetadata
	case g.found.empty:
		report.Holds = adminwire.HoldsNothing
	default:
		report.Holds = adminwire.HoldsUnreadable
	}
}

// dependsOnDNS reports whether this node or one of its peers is dialed by a name whose address can change.
func (p *peering) dependsOnDNS() bool {
	isName := func(peer string) bool {
		host, _, _ := net.SplitHostPort(peer) // the addresses are valid
		_, err := netip.ParseAddr(host)
		return err != nil && host != "localhost"
	}
	return isName(p.advertise(p.listen).String()) || slices.ContainsFunc(p.seeds, isName)
}

// end frees the ports. REQUIRES: w.mu is held.
func (w *startupWait) end() {
	closeStatusListeners(w.listeners)
	w.current.Store(nil)
	w.since, w.listeners = time.Time{}, nil
}

// explain adds the remedy to the error that has ended a wait, if that is a timeout.
func (w *startupWait) explain(err, timeout error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !errors.Is(err, timeout) || w.remedy == "" {
		return err
	}
	return fmt.Errorf("%w\n%s", err, w.remedy)
}

// accessImage returns the metadata that decides about access while the wait is announced, or else nil.
func (w *startupWait) accessImage() *meta.Image {
	if w.current.Load() == nil {
		return nil
	}
	return security.UnknownAccess()
}
