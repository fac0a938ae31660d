package endpoint

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

var errLoginRequired = errors.New("login is required: without one, this port names no topics or groups")

// nameLabels are the metric labels whose values are names of topics or groups.
var nameLabels = []string{"topic", "group"}

type anonymousKey struct{}

// Anonymous reports whether Options.Identify has found no login in the request that ctx belongs to. Such a request
// gets only Public resources and the metrics without names. Options.Health and the probes must leave names out themselves.
func Anonymous(ctx context.Context) bool { return ctx.Value(anonymousKey{}) != nil }

// markAnonymous takes invalid credentials for none, because a scraper may send a token that is meant for other targets.
func markAnonymous(identify func(*http.Request) bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !identify(r) {
			r = r.WithContext(context.WithValue(r.Context(), anonymousKey{}, true))
		}
		next.ServeHTTP(w, r)
	})
}

func requireLogin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !Anonymous(r.Context()) {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="ringlog"`)
		writeJSON(w, http.StatusUnauthorized, failed(errLoginRequired))
	})
}

// withoutNames omits the metric families that have one of the nameLabels.
func withoutNames(all prometheus.Gatherer) prometheus.Gatherer {
	isName := func(label *dto.LabelPair) bool { return slices.Contains(nameLabels, label.GetName()) }
	hasName := func(series *dto.Metric) bool { return slices.ContainsFunc(series.GetLabel(), isName) }
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return slices.ContainsFunc(f.GetMetric(), hasName) }), err
	})
}
