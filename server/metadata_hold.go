package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ringlog/admin/health"
	"ringlog/cluster/metadiff"
	"ringlog/frontend/kafka"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// holdInterval is the pause between a held node's comparisons with the quorum, and consentInterval that between its
	// checks for the operator's consent.
	holdInterval, consentInterval = 5 * time.Second, 100 * time.Millisecond
	holdRequestBytesMax           = 1 << 20
)

// hold is the state of a node whose startup waits for the operator, because rejoining would lose metadata. The node opens
// no log and does not vote. Its Kafka listeners only report the conflict, since no other broker may be running.
type hold struct {
	current   atomic.Pointer[heldMetadata] // nil unless the node is held
	written   *MetadataConflict
	listeners listenerGroup
	shared    *meta.Image // the last state that this node and the quorum had in common, if that is known
}

type heldMetadata struct {
	image  *meta.Image // the node's own, which decides who may ask
	report adminwire.MetadataConflict
}

func (m *heldMetadata) facts() health.Broker {
	return health.Broker{MetadataConflicts: []adminwire.MetadataConflict{m.report}}
}

// describe is the problem and its remedy in one text.
func (m *heldMetadata) describe() string {
	p := health.Judge(health.Facts{Brokers: []health.Broker{m.facts()}})[0]
	return p.Summary + ". " + p.Advice()
}

// MarshalJSON responds to adminwire.HealthTag.
func (h *hold) MarshalJSON() ([]byte, error) {
	if held := h.current.Load(); held != nil {
		return json.Marshal(held.facts())
	}
	return nil, ErrNoConflict
}

// Describe implements prometheus.Collector. It names nothing, because the broker's collector owns the metric.
func (h *hold) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (h *hold) Collect(out chan<- prometheus.Metric) {
	if h.current.Load() != nil {
		out <- prometheus.MustNewConstMetric(problemsMetric, gauge, 1, string(health.MetadataConflict), string(health.Critical))
	}
}

// announceConflict makes a conflict known to the commands, the probes, clients and the quorum, which is nil if it has not
// responded since startup.
func (g *metadataGuard) announceConflict(ctx context.Context, stored *raftctl.Survivor, quorum *meta.Image, c *MetadataConflict) error {
	h, own := &g.hold, stored.Image
	dir, err := filepath.Abs(g.config.DataDir)
	if err == nil && !reflect.DeepEqual(c, h.written) {
		err = c.write(dir)
	}
	if err != nil {
		return fmt.Errorf("server: this node has metadata changes that the quorum lacks, and cannot record that: %w", err)
	}
	held := &heldMetadata{own, c.report(dir, own)}
	if h.written == nil {
		g.registry.MustRegister(h)
	}
	if h.current.Swap(held) == nil {
		g.config.Logger.Error("startup waits for the operator: rejoining would lose metadata", "problem", held.describe())
		h.listeners, err = g.listenForStatus(ctx, own, kafka.Options{Health: h})
	}
	h.written = c
	if quorum != nil {
		g.cluster.ReportConflict(ctx, quorum, held.report, h.withdrawal(stored, quorum))
	}
	return err
}

func (c *MetadataConflict) report(dir string, own *meta.Image) adminwire.MetadataConflict {
	return adminwire.MetadataConflict{NodeID: c.NodeID, Directory: dir, Revision: own.Revision().Number, Index: own.Index, Summary: metadiff.Summarize(c.Differences)}
}

// reportDiscarded changes the remedy that the other nodes show. They keep their precautions until this node rejoins.
func (g *metadataGuard) reportDiscarded(ctx context.Context, stored *raftctl.Survivor, quorum *meta.Image, c *MetadataConflict) {
	if dir, err := filepath.Abs(g.config.DataDir); err == nil {
		report := c.report(dir, stored.Image)
		report.Discarded = true
		g.cluster.ReportConflict(ctx, quorum, report, g.hold.withdrawal(stored, quorum))
	}
}

// withdrawal returns this node's access changes. If it is unknown where the histories part, the quorum's own changes count
// as undone by this node.
func (h *hold) withdrawal(stored *raftctl.Survivor, quorum *meta.Image) meta.Withdrawal {
	if h.shared == nil || !quorum.HasChangesOf(h.shared) {
		shared, err := stored.LastShared(quorum)
		if h.shared = shared; err != nil {
			h.shared = nil
		}
	}
	return meta.NewWithdrawal(cmp.Or(h.shared, quorum).Access(), stored.Image.Access())
}

// release frees the ports for the broker.
func (h *hold) release() {
	closeStatusListeners(h.listeners)
	h.listeners = nil
	h.current.Store(nil)
}

// awaitConsent returns when the operator has discarded the conflict, or it is time to compare again.
func (g *metadataGuard) awaitConsent(ctx context.Context, c *MetadataConflict) error {
	for waited := time.Duration(0); waited < holdInterval; waited += consentInterval {
		if pacing.Sleep(ctx, consentInterval) != nil {
			return errors.Join(context.Cause(ctx), errors.New("server: stopped with a metadata conflict; nothing was discarded"))
		}
		if c.hasConsent(g.config.DataDir) {
			break
		}
	}
	return nil
}

// heldNodes returns the other nodes that have reported a conflict.
func (g *metadataGuard) heldNodes() (ids []int32) {
	if g.cluster != nil {
		for _, c := range g.cluster.Conflicts() {
			ids = append(ids, c.NodeID)
		}
	}
	return ids
}
