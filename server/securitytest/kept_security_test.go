package securitytest

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"ringlog/internal/testkit/porttest"
	"ringlog/server"
)

func TestAdminPortRequiresACertificateBesideThePassword(t *testing.T) {
	t.Parallel()
	f := start(t, "admin-strict=true", "admin-require-cert=true", "listener.name.admin.ssl.client.auth=requested")
	base := "https://" + f.server.AdminAddr().String()
	without, with := consoleClient(t, f.tls()), consoleClient(t, f.tls(f.issue("admin", tomorrow, f.ca)))
	expect := func(client *http.Client, user, path string, want int) {
		t.Helper()
		if status, text := f.console(client, user, http.MethodGet, base+path, ""); status != want {
			t.Errorf("%s as %q: %d, want %d: %.200s", path, user, status, want, text)
		}
	}
	for _, path := range []string{"/metrics", "/v1/topics", "/ui/topics"} {
		expect(without, "admin", path, http.StatusForbidden)
		expect(with, "admin", path, http.StatusOK)
	}
	expect(with, "", "/metrics", http.StatusUnauthorized)
	expect(without, "", "/livez", http.StatusOK)

	lax := f.config
	lax.AdminStrict = false
	if _, err := server.Start(f.ctx, lax); err == nil || !strings.Contains(err.Error(), "admin-require-cert needs") {
		t.Errorf("without admin-strict: %v", err)
	}
}

func TestKeptSecurityCannotBeTurnedOffByMistake(t *testing.T) {
	t.Parallel()
	ports := porttest.Take(t, 4)
	dirs := []string{t.TempDir(), t.TempDir()}
	const keep = "ringlog.keep.security=sasl,tls,certificates"
	serve := func(node int, protocol, wantError string, settings ...string) (stop func()) {
		t.Helper()
		config := must(server.Sources{Overrides: append([]string{
			"data-dir=" + dirs[node], fmt.Sprint("node-id=", node+1), "memory=256MiB", "ringlog.journal.bytes=4MiB", "admin-addr=off",
			fmt.Sprint("listeners=", protocol, "://127.0.0.1:", ports[2+node]), fmt.Sprint("peer-addr=127.0.0.1:", ports[node]), fmt.Sprint("peers=1@127.0.0.1:", ports[0]),
		}, settings...)}.Load())
		config.Logger = slog.New(slog.DiscardHandler)
		s, err := server.Start(t.Context(), config)
		if (err == nil) != (wantError == "") || !strings.Contains(fmt.Sprint(err), wantError) {
			t.Fatalf("node %d with %s and %q: %v, want %q", node+1, protocol, settings, err, wantError)
		}
		return func() { check(s.Shutdown(context.Background())) }
	}
	serve(0, "SASL_PLAINTEXT", "")() // nothing is recorded without the setting
	serve(0, "PLAINTEXT", "", keep)()
	stop := serve(0, "SASL_PLAINTEXT", "", keep)
	serve(1, "PLAINTEXT", "(clients.sasl)", keep) // empty, so only the quorum knows
	stop()
	serve(1, "PLAINTEXT", "(clients.sasl)", keep) // without a quorum
	serve(0, "PLAINTEXT", "node 1 last had (clients.sasl)")
	serve(0, "PLAINTEXT", "", "ringlog.keep.security=off")()
	serve(0, "PLAINTEXT", "", keep)()
}
