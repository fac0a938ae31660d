package blackbox

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestProfilerHidesPasswordsInFlags(t *testing.T) {
	t.Parallel()
	b := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--profiling", "--bootstrap-user", "admin:correct-horse"}})
	response, err := http.Get("http://" + b.AdminAddress + "/debug/pprof/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if text := string(body); err != nil || !strings.Contains(text, "--bootstrap-user") || strings.Contains(text, "correct-horse") {
		t.Errorf("got %q, %v", text, err)
	}
}
