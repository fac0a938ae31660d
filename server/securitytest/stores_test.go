package securitytest

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

// stores has Java's key stores. Their certificate has the common name localhost and no other name.
var stores = must(filepath.Abs("../../internal/auth/pemstore/testdata"))

// serveTLS starts the binary with a Kafka and a native port, and returns a function that runs a client command.
func serveTLS(t *testing.T, settings ...string) (ringlog func(command string) (string, error), native string) {
	ports := porttest.Take(t, 2)
	address, native := fmt.Sprint("localhost:", ports[0]), fmt.Sprint("localhost:", ports[1])
	flags := []string{"--kafka-addr", "SSL://" + address, "--native-addr", native}
	for _, setting := range append(settings, "ssl.client.auth=required", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer") {
		flags = append(flags, "--set", setting)
	}
	ringlogtest.Start(t, ringlogtest.Options{Flags: flags})
	return func(command string) (string, error) {
		arguments := strings.Fields(command)
		if !strings.Contains(command, "--native-addr") {
			arguments = append(arguments, "-b", address)
		}
		process := exec.CommandContext(t.Context(), ringlogtest.Binary(t), arguments...)
		process.Stdin = strings.NewReader("record\n")
		output, err := process.CombinedOutput()
		return string(output), err
	}, native
}

func TestBrokerAndCommandsReadJavaStores(t *testing.T) {
	t.Parallel()
	ringlog, native := serveTLS(t, "listener.name.ssl.ssl.keystore.location="+stores+"/keytool.jks", "ssl.keystore.password=secret", "ssl.key.password=key-secret",
		"ssl.truststore.location="+stores+"/trust.p12", "ssl.truststore.password=secret", "ssl.truststore.type=PKCS12", "super.users=User:CN=localhost")
	file := filepath.Join(t.TempDir(), "client.properties")
	check(os.WriteFile(file, []byte("security.protocol=SSL\nssl.truststore.location="+stores+"/trust.jks\nssl.keystore.location="+stores+"/legacy.p12\nssl.keystore.password=secret\n"), 0o600))
	encrypted := " -X tls.ca=" + stores + "/root.crt -X tls.cert=" + stores + "/chain.crt -X tls.key=" + stores + "/aes.key -X ssl.key.password=key-secret"
	for _, command := range []string{"topic create t --command-config " + file, "produce t" + encrypted, "produce t --protocol native --native-addr " + native + encrypted} {
		if output, err := ringlog(command); err != nil {
			t.Errorf("%s: %v\n%s", command, err, output)
		}
	}
}

func TestDenyInEitherSpellingHoldsOnBothProtocols(t *testing.T) {
	t.Parallel()
	const java, legacy = "1.2.840.113549.1.9.1=#16086140622e74657374,CN=mail", "1.2.840.113549.1.9.1=#0c086140622e74657374,CN=mail"
	dir := t.TempDir()
	ca := must(devcert.Issue(dir+"/ca", "ca", tomorrow, nil))
	must(devcert.Issue(dir+"/broker", "broker", tomorrow, ca))
	must(devcert.Issue(dir+"/mail", "mail", tomorrow, ca, func(c *x509.Certificate) {
		address := asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte("a@b.test")}
		c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, Value: address}}
	}))
	ringlog, native := serveTLS(t, "ssl.keystore.location="+dir+"/broker", "ssl.truststore.location="+dir+"/ca", "super.users=User:CN=broker")
	as := func(user string) string { return " -X tls.ca=" + dir + "/ca -X tls.cert=" + dir + "/" + user }
	for _, command := range []string{
		"topic create open", "topic create java", "topic create legacy",
		"acl create --operation write --topic open --topic java --allow-principal " + legacy, "acl create --operation write --topic java --deny-principal " + java,
		"acl create --operation write --topic legacy --allow-principal " + java, "acl create --operation write --topic legacy --deny-principal " + legacy,
	} {
		if output, err := ringlog(command + as("broker")); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, output)
		}
	}
	for _, protocol := range []string{"", " --protocol native --native-addr " + native} {
		for _, topic := range []string{"open", "java", "legacy"} {
			output, err := ringlog("produce " + topic + protocol + as("mail"))
			if denied := err != nil && strings.Contains(strings.ToLower(output), "authoriz"); denied != (topic != "open") || topic == "open" && err != nil {
				t.Errorf("produce %s%s: %v\n%s", topic, protocol, err, output)
			}
		}
	}
}

func TestPeersWithoutHostCheck(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t, "listener.name.peer.ssl.keystore.location="+stores+"/chain.crt", "listener.name.peer.ssl.key.location="+stores+"/des3.key",
		"ssl.key.password=key-secret", "listener.name.peer.ssl.truststore.location="+stores+"/root.crt", "ringlog.peer.principals=CN=localhost",
		"ssl.endpoint.identification.algorithm=")
	check(c.AwaitInSync(c.ctx))
}

// Release 50a6603 ignored the JAAS options, and started if the system's CAs covered the key set.
func TestJAASTrustStoreReplacesTheSystemCAs(t *testing.T) {
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`)
	}))
	defer provider.Close()
	system := filepath.Join(t.TempDir(), "system.crt")
	check(os.WriteFile(system, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o600))
	t.Setenv("SSL_CERT_FILE", system)
	t.Setenv("SSL_CERT_DIR", t.TempDir()) // on a busy machine, parsing the real CAs can outlast the fetch's timeout
	for file, want := range map[string]string{"trust.jks": "tokens are rejected until", "missing": "trusting the system's CAs instead"} {
		b := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--kafka-addr", "SASL_PLAINTEXT://127.0.0.1:0", "--set", "sasl.enabled.mechanisms=OAUTHBEARER",
			"--set", "sasl.oauthbearer.expected.issuer=i", "--set", "sasl.oauthbearer.expected.audience=a", "--set", "sasl.oauthbearer.jwks.endpoint.url=" + provider.URL,
			"--set", `sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required ssl.truststore.location="` + stores + "/" + file + `";`}})
		if !strings.Contains(b.Log(), want) {
			t.Errorf("%s: the log lacks %q", file, want)
		}
	}
}
