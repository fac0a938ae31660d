package consoletest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

const noNginx = "nginx is not installed; `make tools` installs it on Debian, where these tests run"

// startNginx serves one location on a loopback port, and 404 elsewhere.
func startNginx(t *testing.T, port int, location string) {
	program, err := exec.LookPath("nginx")
	if err != nil {
		if program, err = exec.LookPath("../../bin/nginx"); err != nil {
			t.Skip(noNginx)
		}
	}
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, `daemon off; master_process off; pid pid; events {}
		http { access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
			server { listen 127.0.0.1:%d; location = /up { return 200; } location / { return 404; } %s } }`, port, location), 0o600))
	command := exec.CommandContext(t.Context(), program, "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	command.Stderr = t.Output()
	must(t, command.Start())
	t.Cleanup(func() { _ = command.Wait() })
	(&site{t: t}).await("nginx", func() error {
		_, err := body(http.Get(fmt.Sprintf("http://127.0.0.1:%d/up", port)))
		return err
	})
}

// The name is not localhost, so that the browser sends no Sec-Fetch headers and only Origin shows the site.
func TestBehindNginx(t *testing.T) {
	t.Parallel()
	b, ports := startBrowser(t), ringlogtest.ClusterPorts(t)
	for i, secured := range []bool{true, false} {
		origin := fmt.Sprintf("http://proxy.test:%d", ports+i)
		public := origin + "/tools/ringlog"
		var s *single
		if secured { // nginx rewrites Host and removes the prefix
			s = startSecured(t, "admin-public-url="+public)
			startNginx(t, ports+i, "location /tools/ringlog/ { proxy_pass http://"+s.AdminAddress+"/; }")
			b.open(public + "/ui/topics")
			b.fill("user", "admin", "password", testPassword)
			b.click("Log in")
			b.expect("No topics")
		} else { // it passes the prefix, and Host without the port
			s = startStandalone(t, "admin-public-url="+public+"/ui/", "admin-allow-anyone=true")
			startNginx(t, ports+i, "location /tools/ringlog { proxy_pass http://"+s.AdminAddress+"; proxy_set_header Host $host; }")
			b.visit(public, "No topics yet")
		}
		b.open(public + "/ui/create-topic?topic=orders")
		b.command("topic create orders")
		b.click("Create topic")
		b.expect("The topic was created")
		const text = ` href="/ui/kept"`
		s.shell("echo '" + text + "' | ringlog produce orders")
		b.visit(public+"/ui/records?topic=orders", strings.TrimSpace(text))
		if outside := b.value(`[...document.querySelectorAll('[href^="/"], [src^="/"], [action^="/"]')].map(e => e.outerHTML).filter(e => !e.includes('="/tools/ringlog/')).join()`); outside != "" {
			t.Errorf("addresses without the prefix: %s", outside)
		}
		b.click("Live tail")
		s.shell("echo tailed | ringlog produce orders")
		b.expect("tailed")
		if !secured {
			b.visit(s.ui("topics"), "orders") // without the proxy
		}
		b.open("about:blank")

		for _, c := range []struct{ host, origin, site, want string }{
			{"", "http://other.test", "", "403"}, {"", "http://proxy.test:1", "", "403"}, {"", strings.Replace(origin, "http", "https", 1), "", "403"},
			{"", "null", "", "403"}, {"", origin, "same-site", "403"}, {"other.test", origin, "", "421"}, {"", origin, "", "400"},
		} {
			request, err := http.NewRequest(http.MethodPost, "http://"+s.AdminAddress+"/tools/ringlog/v1/console/delete-topic", nil)
			must(t, err)
			request.Host, request.Header = c.host, http.Header{"Origin": {c.origin}, "Sec-Fetch-Site": {c.site}}
			request.SetBasicAuth("admin", testPassword)
			if _, err = body(http.DefaultClient.Do(request)); err == nil || !strings.HasPrefix(err.Error(), c.want) {
				t.Errorf("%+v: %v", c, err)
			}
		}
	}
}
