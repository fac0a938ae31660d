package endpoint

import (
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"ringlog/internal/base/ratelog"
)

// scrapesMax is how many scrapes are answered at a time; they share one look at the broker.
const scrapesMax = 4

// metricsHandler answers scrapes. One broken collector hides no others, and a scraper that leaves costs
// one line in the log: promhttp alone has either the first, or the second.
func metricsHandler(options *Options) http.Handler {
	log := ratelog.New(options.Logger, ratelog.Interval)
	gatherer := prometheus.GathererFunc(lenient(options.Gatherer.Gather, log))
	serving := promhttp.HandlerOpts{
		ErrorLog:            scrapeLog{log},
		ErrorHandling:       promhttp.HTTPErrorOnError, // which ends with the first family that cannot be written
		MaxRequestsInFlight: scrapesMax,
		CoalesceGather:      true,
		EnableOpenMetrics:   true,
	}
	complete, nameless := promhttp.HandlerFor(gatherer, serving), promhttp.HandlerFor(withoutNames(gatherer), serving)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if Anonymous(r.Context()) {
			nameless.ServeHTTP(w, r)
		} else {
			complete.ServeHTTP(w, r)
		}
	})
}

// lenient makes a Gatherer's method give what can be gathered, and log what cannot.
func lenient[Family any](gather func() ([]Family, error), log *ratelog.Logger) func() ([]Family, error) {
	return func() ([]Family, error) {
		families, err := gather()
		if err != nil && len(families) > 0 {
			log.Error("some metrics cannot be gathered", "error", err)
			err = nil
		}
		return families, err
	}
}

// scrapeLog is how promhttp complains.
type scrapeLog struct{ log *ratelog.Logger }

// Println implements promhttp.Logger.
func (l scrapeLog) Println(what ...any) {
	l.log.Warn("metrics scrape interrupted", "error", fmt.Sprint(what...))
}
