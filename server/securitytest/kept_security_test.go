package securitytest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/base/porttest"
	"ringlog/raftctl"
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

const (
	keepSecurity = "ringlog.keep.security=true"
	acls         = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// startKept returns a function that stops the node, unless an error is expected.
func startKept(t *testing.T, wantError string, settings ...string) (stop func()) {
	t.Helper()
	config := must(server.Sources{Overrides: append([]string{"memory=256MiB", "ringlog.journal.bytes=4MiB", "admin-addr=off"}, settings...)}.Load())
	config.Logger = slog.New(slog.DiscardHandler)
	s, err := server.Start(t.Context(), config)
	stop = func() { check(s.Shutdown(context.Background())) }
	if err == nil {
		t.Cleanup(stop)
	}
	if (err == nil) != (wantError == "") || !strings.Contains(fmt.Sprint(err), wantError) {
		t.Fatalf("%q: %v, want %q", settings, err, wantError)
	}
	return stop
}

func TestKeptSecurityStopsEmptyAndOutdatedNodes(t *testing.T) {
	t.Parallel()
	ports := porttest.Take(t, 4)
	serve := func(node int, dir, protocol, wantError string, settings ...string) (stop func()) {
		t.Helper()
		return startKept(t, wantError, append(settings, "data-dir="+dir, fmt.Sprint("node-id=", node),
			fmt.Sprint("listeners=", protocol, "://127.0.0.1:", ports[2+node]), fmt.Sprint("peer-addr=127.0.0.1:", ports[node]), fmt.Sprint("peers=0@127.0.0.1:", ports[0]))...)
	}
	first, second, empty := t.TempDir(), t.TempDir(), t.TempDir()
	stop := serve(0, first, "PLAINTEXT", "")
	serve(1, second, "PLAINTEXT", "")()
	stop()
	stop = serve(0, first, "SASL_PLAINTEXT", "", keepSecurity)
	for _, dir := range []string{empty, second} {
		before, _ := os.ReadFile(raftctl.Path(dir))
		serve(1, dir, "PLAINTEXT", "(clients.sasl)")
		if after, _ := os.ReadFile(raftctl.Path(dir)); string(before) != string(after) {
			t.Errorf("%s has received metadata", dir)
		}
	}
	serve(1, second, "SASL_PLAINTEXT", "")() // the empty node has not replaced it
	stop()
	serve(1, second, "PLAINTEXT", "(clients.sasl)") // only its metadata knows
}

func TestKeptSecurityOutlivesTheMetadata(t *testing.T) {
	t.Parallel()
	const open, secured, approval = "listeners=PLAINTEXT://127.0.0.1:0", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "ringlog.remove.security=sasl:1"
	metadata, logs := t.TempDir(), t.TempDir()
	serve := func(wantError string, settings ...string) (stop func()) {
		t.Helper()
		return startKept(t, wantError, append(settings, "data-dir="+logs, "metadata.log.dir="+metadata)...)
	}
	serve("", open, approval)()
	check(os.Remove(filepath.Join(metadata, "ringlog.security")))
	check(os.Mkdir(filepath.Join(metadata, "ringlog.security.new"), 0o700)) // the write fails there
	serve("cannot record", secured)
	check(os.RemoveAll(filepath.Join(metadata, "ringlog.security.new")))
	serve("", secured)()

	check(os.RemoveAll(metadata))
	check(os.Mkdir(metadata, 0o700))
	check(os.WriteFile(filepath.Join(metadata, "ringlog.replace"), nil, 0o600))
	taken := must(net.Listen("tcp", "127.0.0.1:0")) // opening the admin port first would be another error
	defer taken.Close()
	serve("security=sasl:2", open, approval, "admin-addr="+taken.Addr().String())
	serve("", open, "ringlog.remove.security=sasl:2")
}

func TestSecurityIsKeptByDefault(t *testing.T) {
	t.Parallel()
	const open, secured = "listeners=PLAINTEXT://127.0.0.1:0", "listeners=SASL_PLAINTEXT://127.0.0.1:0"
	dir := "data-dir=" + t.TempDir()
	startKept(t, "", dir, secured, acls, "ringlog.keep.security=false")()
	startKept(t, "", dir, open)()
	startKept(t, "", dir, secured, acls)()
	startKept(t, "(clients.acls, clients.sasl)", dir, open)
	startKept(t, "(clients.acls)", dir, secured)
	startKept(t, "", dir, open, "ringlog.remove.security=sasl:1")()
	startKept(t, "", dir, open)
}

func TestDefaultRecordBindsOnlyItsNodeAndNewOnes(t *testing.T) {
	t.Parallel()
	ports := porttest.Take(t, 6)
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	serve := func(node int, protocol, wantError string, settings ...string) (stop func()) {
		t.Helper()
		return startKept(t, wantError, append(settings, "data-dir="+dirs[node], fmt.Sprint("node-id=", node),
			fmt.Sprint("listeners=", protocol, "://127.0.0.1:", ports[3+node]), fmt.Sprint("peer-addr=127.0.0.1:", ports[node]), fmt.Sprint("peers=0@127.0.0.1:", ports[0]))...)
	}
	stop := serve(0, "PLAINTEXT", "")
	serve(1, "PLAINTEXT", "")()
	stop()
	serve(0, "SASL_PLAINTEXT", "", acls)
	serve(1, "PLAINTEXT", "")() // a restart while security is being added
	serve(2, "PLAINTEXT", "(clients.sasl)", acls)
	serve(2, "SASL_PLAINTEXT", "(clients.acls)")
	serve(1, "SASL_PLAINTEXT", "")()
	serve(1, "PLAINTEXT", "(clients.sasl)")
}
