package clienttest

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

const (
	javaTLS   = "ssl.truststore.type=PEM\nssl.truststore.location={dir}/ca\nsecurity.protocol="
	javaSASL  = javaTLS + "SASL_SSL\nsasl.mechanism={mechanism}\nsasl.jaas.config=org.apache.kafka.common.security."
	javaLogin = ` required username="alice" password="secret";`
	rdSASL    = `{"security.protocol": "SASL_SSL", "ssl.ca.location": "{dir}/ca", "sasl.mechanism": "{mechanism}", `
	scrams    = "SCRAM-SHA-256 SCRAM-SHA-512"
)

// logins have the CLIENT_SETTINGS with which a client connects as alice.
var logins = []struct{ client, mechanisms, settings string }{
	{"java", "PLAIN", javaSASL + "plain.PlainLoginModule" + javaLogin},
	{"java", scrams, javaSASL + "scram.ScramLoginModule" + javaLogin},
	{"java", "OAUTHBEARER", javaSASL + `oauthbearer.OAuthBearerLoginModule required clientId="alice" clientSecret="secret";
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url={provider}`},
	{"java", "certificate", javaTLS + "SSL\nssl.keystore.type=PEM\nssl.keystore.location={dir}/alice"},
	{"confluent-kafka", "PLAIN " + scrams, rdSASL + `"sasl.username": "alice", "sasl.password": "secret"}`},
	{"confluent-kafka", "OAUTHBEARER", rdSASL + `"sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": "{provider}",
		"sasl.oauthbearer.client.id": "alice", "sasl.oauthbearer.client.secret": "secret"}`},
	{"confluent-kafka", "certificate", `{"security.protocol": "SSL", "ssl.ca.location": "{dir}/ca", "ssl.certificate.location": "{dir}/alice", "ssl.key.location": "{dir}/alice"}`},
	{"kafka-python", scrams, `{"security_protocol": "SASL_SSL", "ssl_cafile": "{dir}/ca", "sasl_mechanism": "{mechanism}", "sasl_plain_username": "alice", "sasl_plain_password": "secret"}`},
	{"kafkajs", scrams, `{"ssl": true, "sasl": {"mechanism": "{mechanism}", "username": "alice", "password": "secret"}}`},
	{"sarama", scrams, `{"TLS": {"Enable": true}, "SASL": {"Enable": true, "Mechanism": "{mechanism}", "User": "alice", "Password": "secret"}}`},
}

const (
	aliceConfig = " --entity-type users --entity-name alice"
	aliceACLs   = " --allow-principal User:alice --producer --consumer --topic secure --group secure --resource-pattern-type prefixed"
)

var grantAlice = []tool{
	{"ConfigCommand", "--alter --add-config SCRAM-SHA-256=[password=secret]" + aliceConfig, 0, nil},
	{"ConfigCommand", "--alter --add-config SCRAM-SHA-512=[iterations=8192,password=secret]" + aliceConfig, 0, nil},
	{"ConfigCommand", "--alter --add-config producer_byte_rate=1000000" + aliceConfig, 0, nil},
	{"ConfigCommand", "--describe" + aliceConfig, 0, []string{"SCRAM-SHA-512=iterations=8192", "producer_byte_rate=1000000"}},
	{"AclCommand", "--add" + aliceACLs, 0, nil},
	{"AclCommand", "--list", 0, []string{"name=secure, patternType=PREFIXED", "principal=User:alice, host=*, operation=WRITE"}},
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// startProvider returns a URL that serves both a key set and a token for alice.
func startProvider(t *testing.T) string {
	key := jose.JSONWebKey{Key: must(rsa.GenerateKey(rand.Reader, 2048)), KeyID: "test"}
	claims := jwt.Claims{Subject: "alice", Issuer: "provider", Audience: jwt.Audience{"log"}, IssuedAt: jwt.NewNumericDate(time.Now()), Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}
	response := must(json.Marshal(struct {
		Keys  []jose.JSONWebKey `json:"keys"`
		Token string            `json:"access_token"`
	}{[]jose.JSONWebKey{key.Public()}, must(jwt.Signed(must(jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil))).Claims(claims).Serialize())}))
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(response)
	}))
	t.Cleanup(provider.Close)
	return provider.URL
}

// startSecure writes certificates to dir and returns the SASL_SSL and SSL addresses of a broker with ACLs.
func startSecure(t *testing.T, dir, provider string) (sasl, mutual string) {
	expires, ports := time.Now().AddDate(0, 0, 1), porttest.Take(t, 2)
	ca := must(devcert.Issue(dir+"/ca", "ca", expires, nil))
	for _, name := range []string{"broker", "alice"} {
		must(devcert.Issue(filepath.Join(dir, name), name, expires, ca))
	}
	sasl, mutual = fmt.Sprint("localhost:", ports[0]), fmt.Sprint("localhost:", ports[1])
	flags := []string{"--kafka-addr", "SASL_SSL://" + sasl + ",SSL://" + mutual}
	for _, setting := range []string{
		"ssl.keystore.location=" + dir + "/broker", "ssl.truststore.location=" + dir + "/ca", "ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret";`,
		"sasl.oauthbearer.jwks.endpoint.url=" + provider, "sasl.oauthbearer.expected.issuer=provider", "sasl.oauthbearer.expected.audience=log",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin",
		"auto.create.topics.enable=true", "group.initial.rebalance.delay.ms=0",
	} {
		flags = append(flags, "--set", setting)
	}
	ringlogtest.Start(t, ringlogtest.Options{Flags: flags})
	return sasl, mutual
}

// kafka-configs and kafka-acls create the user and the rights with which every client then writes and reads.
func TestClientsAuthenticate(t *testing.T) {
	if *installed == "" {
		t.Skip(noClients)
	}
	dir, provider := t.TempDir(), startProvider(t)
	sasl, mutual := startSecure(t, dir, provider)
	t.Setenv("SSL_CERT_FILE", dir+"/ca")
	t.Setenv("NODE_EXTRA_CA_CERTS", dir+"/ca")
	t.Setenv("JAVA_TOOL_OPTIONS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+provider)
	expand := func(settings, mechanism string) string {
		return strings.NewReplacer("{dir}", dir, "{provider}", provider, "{mechanism}", mechanism).Replace(settings)
	}
	plain, asAdmin := expand(logins[0].settings, "PLAIN"), []string{"--bootstrap-server", sasl, "--command-config", dir + "/admin"}
	if err := os.WriteFile(dir+"/admin", []byte(strings.Replace(plain, `"alice"`, `"admin"`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	runTools(t, grantAlice, asAdmin...)
	for _, login := range logins {
		c := clients[slices.IndexFunc(clients, func(c client) bool { return c.name == login.client })]
		for mechanism := range strings.FieldsSeq(login.mechanisms) {
			t.Run(c.name+"/"+mechanism, func(t *testing.T) {
				t.Setenv("CLIENT_SETTINGS", expand(login.settings, mechanism))
				address, topic, want := sasl, "secure-"+c.name+"-"+mechanism, c.written()
				if mechanism == "certificate" {
					address = mutual
				}
				succeed(t, c.run, "write", address, topic)
				got := strings.Split(strings.TrimSpace(succeed(t, c.run, "read", address, topic, topic, strconv.Itoa(len(want)))), "\n")
				if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
					t.Errorf("read %q", got)
				}
			})
		}
	}
	runTools(t, []tool{{"AclCommand", "--remove --force" + aliceACLs, 0, nil}}, asAdmin...)
	t.Setenv("CLIENT_SETTINGS", plain)
	if ended := run(t, java("java", "Client"), "write", sasl, "secure-java-PLAIN"); !strings.Contains(ended.errors, "AuthorizationException") {
		t.Errorf("after the ACLs were removed: %+v", ended)
	}
}
