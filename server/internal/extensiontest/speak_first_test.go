package extensiontest

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/internal/auth/devcert"
)

func TestGreetingFollowsTheTLSHandshake(t *testing.T) {
	t.Parallel()
	dir, expiry := t.TempDir(), time.Now().AddDate(0, 0, 1)
	ca := must(devcert.Issue(filepath.Join(dir, "ca"), "ca", expiry, nil))
	must(devcert.Issue(filepath.Join(dir, "broker"), "broker", expiry, ca))
	greeted := make(chan error, 1)
	greeting := extension.Pipelined(extension.Framing{Delimiter: "\n"}, func(c *extension.Client) extension.Handler {
		greeted <- c.Send(fmt.Appendln(nil, "login:", c.LoginRequired()))
		return func(context.Context, []byte, *bufio.Writer) error { return nil }
	})
	f := start(t, "listeners=SASL_SSL://127.0.0.1:0|ringlog.bootstrap.user=admin:"+password+"|ssl.keystore.location="+filepath.Join(dir, "broker"),
		extension.Frontend{Name: "FIRST", Addr: "127.0.0.1:0", Protocol: greeting})

	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AddCert(ca.Leaf)
	exchange(t, tls.Client(f.dial("FIRST"), config), "", "login: true\n")
	check(<-greeted)

	check(f.dial("FIRST").Close())
	<-greeted // a failed handshake ends the wait
}
