package servertest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/extension"
	"ringlog/server/servertest"
)

func TestClientsWriteAndReadOverTLS(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]servertest.Options{
		"cluster": {TLS: true, Nodes: 3},
		"client certificate": {TLS: true, Settings: map[string]string{
			"ssl.client.auth": "required", "super.users": "User:CN=client", "authorizer.class.name": authorizer}},
		"protocol map": {TLS: true, Settings: map[string]string{"listener.security.protocol.map": "ADMIN:PLAINTEXT"}},
		"frontend":     {TLS: true, Frontends: []extension.Frontend{{Name: "WEB", Addr: "127.0.0.1:0", HTTP: notFound}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			c := servertest.Start(t, options)
			createNotes(t, c, nil)
			check(t, writers["franz-go"](ctx, t, c)("kafka"))
			check(t, writers["native"](ctx, t, c)("native"))
			c.Crash()
			c.Restart() // with the same certificates
			for reader := range readers {
				expectValues(t, c, reader, "kafka", "native")
			}
			// Every port presents a certificate that only this cluster's configuration trusts.
			addresses := slices.Concat(c.KafkaAddrs(), c.NativeAddrs())
			for _, f := range options.Frontends {
				addresses = append(addresses, c.Server(1).FrontendAddr(f.Name).String())
			}
			for _, address := range addresses {
				_, err := (&tls.Dialer{Config: &tls.Config{RootCAs: x509.NewCertPool()}}).DialContext(ctx, "tcp", address)
				if _, rejected := errors.AsType[x509.UnknownAuthorityError](err); !rejected {
					t.Errorf("%s: got %v, want an unknown authority", address, err)
				}
			}
		})
	}
}

func notFound(w http.ResponseWriter, r *http.Request, _ extension.Session) { http.NotFound(w, r) }

const authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

func TestClientIsAnonymousUnlessItsCertificateIsRequested(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	c := servertest.Start(t, servertest.Options{TLS: true, Settings: map[string]string{"super.users": "User:CN=client", "authorizer.class.name": authorizer}})
	createNotes(t, c, nil)
	err := writers["franz-go"](ctx, t, c)("denied")
	if !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("got %v, want a failed authorization", err)
	}
}
