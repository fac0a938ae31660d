package endpoint

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestProbeWaitsUntilItPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		passesAt := time.Now().Add(time.Minute)
		check := func(context.Context) (string, error) {
			if time.Now().Before(passesAt) {
				return "", errors.New("not yet")
			}
			return "now", nil
		}
		beginWait := func() func(context.Context) (string, error) { return check }
		handler := probeHandler(&Options{RequestTimeout: time.Second}, Probe{Check: check, BeginWait: beginWait})
		expect := func(query string, status int) {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/stopz"+query, nil))
			if w.Code != status {
				t.Errorf("%q: %d %s, want %d", query, w.Code, w.Body, status)
			}
		}
		expect("", http.StatusServiceUnavailable)
		expect("?wait=30s", http.StatusServiceUnavailable)
		done := make(chan struct{})
		for range probeWaitersMax {
			go func() {
				expect("?wait=90s", http.StatusOK)
				done <- struct{}{}
			}()
		}
		synctest.Wait()
		expect("?wait=90s", http.StatusServiceUnavailable) // one waiter too many
		for range probeWaitersMax {
			<-done
		}
	})
}
