package securitytest

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/devcert"
)

func TestRenewalWithoutClientAuth(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca := must(devcert.Issue(filepath.Join(dir, "ca"), "ca", tomorrow, nil))
	renew := func(node string, usages ...x509.ExtKeyUsage) {
		must(devcert.Issue(filepath.Join(dir, "new"), "broker", tomorrow, ca, func(c *x509.Certificate) { c.ExtKeyUsage = usages }))
		check(os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, node)))
	}
	for _, node := range []string{"1", "2", "3"} {
		renew(node)
	}
	c := startSecureCluster(t, "listener.name.peer.ssl.keystore.location="+dir+"/{id}", "listener.name.peer.ssl.truststore.location="+dir+"/ca")
	secret := regexp.MustCompile(`password="(.*)"`).FindSubmatch(must(os.ReadFile(c.ClientConfig)))[1]
	await := func(path, want string) {
		check(devcluster.Await(c.ctx, want, func(context.Context) error {
			response := must(http.Get("http://admin:" + string(secret) + "@" + c.Nodes[0].Admin + path))
			defer response.Body.Close()
			if !strings.Contains(string(must(io.ReadAll(response.Body))), want) {
				return errors.New(response.Status)
			}
			return nil
		}))
	}

	renew("1", x509.ExtKeyUsageServerAuth)
	renew("2", x509.ExtKeyUsageServerAuth)
	await("/metrics", "\nringlog_security_tls_reload_failures 1") // without any new connection
	await("/healthz", "rejected the TLS files on disk for PEER")
	if log := c.Nodes[0].LogTail(1000); !regexp.MustCompile(`level=ERROR.*clientAuth`).MatchString(log) {
		t.Errorf("no error in the log:\n%s", log)
	}
	third := c.Nodes[2]
	check(third.Stop())

	renew("3", x509.ExtKeyUsageServerAuth)
	for command, status := range map[string]int{"serve": 2, "doctor": 8} {
		process := exec.CommandContext(c.ctx, third.Argv[0], append([]string{command}, third.Argv[2:]...)...)
		if output, err := process.CombinedOutput(); process.ProcessState.ExitCode() != status || !strings.Contains(string(output), "usage clientAuth") {
			t.Errorf("%s: %v, want status %d and the missing usage:\n%s", command, err, status, output)
		}
	}

	renew("3", x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
	check(third.Start(c.ctx)) // the others dial it with their previous certificates
	check(c.AwaitInSync(c.ctx))
	renew("1")
	await("/metrics", "\nringlog_security_tls_reload_failures 0")
	if response := must(http.Get("http://" + third.Admin + "/insyncz")); response.StatusCode == http.StatusUnauthorized || len(must(io.ReadAll(response.Body))) > 0 {
		t.Errorf("a probe without credentials gets %s, want its status and no reason", response.Status)
	}
}
