package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"ringlog/extension"
	"ringlog/frontend/security"
)

func TestStepOfALiveTailWaitsForRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, web := startConsole(t, func(*Console) {}, extension.Record{Value: []byte("old")})
		step := func() <-chan string {
			body := make(chan string, 1)
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, apiPrefix+"records?topic=orders&tail=true&since=1", nil)
				r.Header.Set(security.PollHeader, "1")
				web.Require(c.serveJSON(loads((*Console).records)), rejectJSON).ServeHTTP(w, r)
				body <- w.Body.String()
			}()
			synctest.Wait()
			return body
		}
		if body := <-step(); !strings.Contains(body, `"records":[]`) {
			t.Errorf("an idle step returned %s", body)
		}
		waiting := step()
		if _, err := c.Gateway().Local().Append(t.Context(), "orders", 0, extension.Record{Value: []byte("fresh")}); err != nil {
			t.Fatal(err)
		}
		if body := <-waiting; !strings.Contains(body, "fresh") {
			t.Errorf("a waiting step returned %s", body)
		}
	})
}
