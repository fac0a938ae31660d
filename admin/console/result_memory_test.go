package console

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ringlog/admin/clusterview"
	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/extension"
	"ringlog/extension/gateway"
	"ringlog/frontend/security"
)

// meteredResponse notes how much memory is in use while it is written.
type meteredResponse struct {
	*httptest.ResponseRecorder
	memory *admission.Memory
	held   int64
}

func (w *meteredResponse) Write(p []byte) (int, error) {
	w.held = w.memory.Usage().InUseBytes
	return w.ResponseRecorder.Write(p)
}

// startConsole serves the topic orders, which has one partition.
func startConsole(t *testing.T, adjust func(*Console), records ...extension.Record) (*Console, *security.Web) {
	store, err := engine.New(engine.Options{Tail: buffer.NewPool("tail", 4<<20), Cold: buffer.NewPool("cold", 4<<20), JournalBytes: engine.JournalBytesMin,
		OpenDisk: func() (disk.Disk, error) { return crash.New(crash.Options{Blocking: true, InOrder: true}), nil }})
	if err != nil {
		t.Fatal(err)
	}
	b, _ := brokertest.Start(t, store, brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	g := gateway.New(gateway.Options{Broker: b, Memory: admission.New(64 << 20), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { g.Close() })
	if _, err := g.Local().Append(t.Context(), "orders", 0, records...); err != nil {
		t.Fatal(err)
	}
	c := New(Options{Broker: func() *broker.Broker { return b }, Gateway: func() *gateway.Gateway { return g }, View: clusterview.New()})
	adjust(c)
	c.View.Start(clusterview.Source{Broker: b, Disk: func() (int64, int64) { return 0, 0 }})
	port, err := security.Settings{}.NewListener(&security.Authority{Image: b.Image}, g.Logger, "PLAINTEXT", "ADMIN")
	if err != nil {
		t.Fatal(err)
	}
	return c, security.NewWeb(security.WebOptions{Port: port, Ready: func() bool { return true }})
}

func TestResultsHoldMemoryUntilTheyAreSent(t *testing.T) {
	const valueBytes = 10_000
	c, web := startConsole(t, func(*Console) {}, extension.Record{Value: make([]byte, valueBytes)})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for memory, handler := range map[*admission.Memory]http.HandlerFunc{c.pageMemory: c.serveJSON(loads((*Console).records)), c.downloadMemory: c.download} {
		get := func(ctx context.Context) *meteredResponse {
			w := &meteredResponse{ResponseRecorder: httptest.NewRecorder(), memory: memory}
			web.Require(handler, rejectJSON).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, apiPrefix+"records?topic=orders", nil))
			return w
		}
		if w := get(t.Context()); w.Code != http.StatusOK || w.held < valueBytes || w.held > 2*valueBytes || memory.Usage().InUseBytes != 0 {
			t.Errorf("status %d with %d bytes held, then %+v: %.200q", w.Code, w.held, memory.Usage(), w.Body)
		}
		var others admission.Holding
		memory.Grow(&others, memory.Usage().LimitBytes-valueBytes)
		if w := get(ended); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), errResultMemory.Error()) {
			t.Errorf("without memory: status %d, %.200q", w.Code, w.Body)
		}
		memory.Give(&others)
	}
}
