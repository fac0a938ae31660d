package endpoint

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// goneWriter is a connection whose other end has left.
type goneWriter struct{ http.ResponseWriter }

func (goneWriter) Write([]byte) (int, error) { return 0, errors.New("broken pipe") }

// brokenCollector describes a metric and fails to make it.
type brokenCollector struct{ description *prometheus.Desc }

func (c brokenCollector) Describe(out chan<- *prometheus.Desc) { out <- c.description }
func (c brokenCollector) Collect(out chan<- prometheus.Metric) {
	out <- prometheus.NewInvalidMetric(c.description, errors.New("out of order"))
}

// A scraper that leaves in the middle costs one line in the log, not one for each metric.
func TestAScrapeThatIsCutOffIsOneLine(t *testing.T) {
	registry := prometheus.NewRegistry()
	for n := range 200 {
		registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: fmt.Sprintf("ringlog_test_%d", n), Help: strings.Repeat("long ", 50)}))
	}
	var log strings.Builder
	handler := metricsHandler(&Options{Gatherer: registry, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	handler.ServeHTTP(goneWriter{httptest.NewRecorder()}, httptest.NewRequest("GET", "/metrics", http.NoBody))
	if lines := strings.Count(log.String(), "\n"); lines != 1 || !strings.Contains(log.String(), "broken pipe") {
		t.Errorf("%d lines:\n%.2000s", lines, log.String())
	}
}

// A collector that fails hides no others.
func TestOneBrokenCollector(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(brokenCollector{prometheus.NewDesc("ringlog_broken", "Broken.", nil, nil)},
		prometheus.NewGauge(prometheus.GaugeOpts{Name: "ringlog_whole", Help: "Whole."}))
	var log strings.Builder
	answer := httptest.NewRecorder()
	metricsHandler(&Options{Gatherer: registry, Logger: slog.New(slog.NewTextHandler(&log, nil))}).
		ServeHTTP(answer, httptest.NewRequest("GET", "/metrics", http.NoBody))
	if answer.Code != http.StatusOK || !strings.Contains(answer.Body.String(), "ringlog_whole 0") || !strings.Contains(log.String(), "out of order") {
		t.Errorf("%d %s\n%s", answer.Code, answer.Body, log.String())
	}
}
