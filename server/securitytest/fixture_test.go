package securitytest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/extension"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/meta"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	password = "correct-horse"
	name     = "payroll" // of the topic, the group and the transactional id
)

var tomorrow = time.Now().AddDate(0, 0, 1)

func TestMain(m *testing.M) {
	check(os.Setenv("GOTMPDIR", testenv.TempRoot()))
	ringlogtest.QuickMain(m)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// fixture is a broker with one topic, the super user admin and the user alice.
type fixture struct {
	testing.TB
	ctx                      context.Context
	dir                      string
	sasl, mutual, open, peer string
	ca                       *tls.Certificate
	config                   server.Config
	server                   *server.Server
	admin                    *kgo.Client
	topicID                  [16]byte
	scraper                  *http.Client
}

func start(t testing.TB, settings ...string) *fixture { return startWith(t, nil, settings...) }

func startWith(t testing.TB, frontends []extension.Frontend, settings ...string) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	ports := porttest.Take(t, 4)
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	f := &fixture{TB: t, ctx: ctx, dir: t.TempDir(), sasl: at(0), mutual: at(1), open: at(2), peer: at(3)}
	f.ca = must(devcert.Issue(f.path("ca"), "ca", tomorrow, nil))
	f.issue("broker", tomorrow, f.ca)
	if _, benchmark := t.(*testing.B); !benchmark && !testenv.Soak() { // a new journal is filled with zeros
		settings = append([]string{"ringlog.journal.bytes=1MiB"}, settings...)
	}
	f.config = must(server.Sources{Overrides: append([]string{
		"data-dir=" + f.path("data"), "memory=256MiB", "admin-addr=127.0.0.1:0", "native-addr=127.0.0.1:0", "peer-addr=" + f.peer,
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
		"listeners=SASL_SSL://" + f.sasl + ",SSL://" + f.mutual + ",PLAINTEXT://" + f.open, "listener.security.protocol.map=PEER:SSL,ADMIN:SASL_SSL",
		"ssl.keystore.location=" + f.path("broker"), "ssl.truststore.location=" + f.path("ca"), "ssl.client.auth=required",
		"ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/L", "ringlog.peer.principals=CN=broker", "ringlog.audit.log.file=" + f.path("audit"),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin", "ringlog.bootstrap.user=admin:" + password,
	}, settings...)}.Load())
	f.config.Logger, f.config.Frontends = slog.New(slog.DiscardHandler), frontends
	f.server = must(server.Start(ctx, f.config))
	t.Cleanup(func() { check(f.server.Shutdown(context.Background())) })
	f.admin = f.client(f.sasl, f.as("admin"))
	f.scraper = &http.Client{Transport: &http.Transport{TLSClientConfig: f.tls(), DisableCompression: true}}
	t.Cleanup(f.scraper.CloseIdleConnections)
	f.createTopicAndUser(1)
	return f
}

func (f *fixture) createTopicAndUser(replicas int16) {
	ctx, admin := f.ctx, kadm.NewClient(f.admin)
	f.topicID = must(admin.CreateTopic(ctx, 1, replicas, nil, name)).ID
	f.addUser("alice")
}

func (f *fixture) addUser(user string) {
	check(must(kadm.NewClient(f.admin).AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
}

func (f *fixture) path(file string) string { return filepath.Join(f.dir, file) }

func (f *fixture) issue(subject string, expires time.Time, ca *tls.Certificate) tls.Certificate {
	return *must(devcert.Issue(f.path(subject), subject, expires, ca))
}

func (f *fixture) tls(certificates ...tls.Certificate) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: certificates}
	config.RootCAs.AddCert(f.ca.Leaf)
	if _, benchmark := f.TB.(*testing.B); !benchmark && !testenv.Soak() { // the clients of a secureCluster use the slower default
		config.CurvePreferences = []tls.CurveID{tls.X25519}
	}
	return config
}

func (f *fixture) as(user string) clientauth.Config {
	return clientauth.Config{TLS: f.tls(), SASL: scramUser(user)}
}

func (f *fixture) dial(address string, auth clientauth.Config) (net.Conn, error) {
	conn, err := auth.Kafka(new(net.Dialer).DialContext)(f.ctx, "tcp", address)
	if err == nil {
		f.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

func (f *fixture) client(address string, auth clientauth.Config, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(address), kgo.DialTLSConfig(auth.TLS), kgo.DefaultProduceTopic(name), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if auth.SASL != nil {
		options = append(options, kgo.SASL(auth.SASL))
	}
	client := must(kgo.NewClient(options...))
	f.Cleanup(client.Close)
	return client
}

// metric returns the value of ringlog_security_NAME_total.
func (f *fixture) metric(name string) (value float64) {
	response := must(f.scraper.Get("https://admin:" + password + "@" + f.server.AdminAddr().String() + "/metrics"))
	defer response.Body.Close()
	_, text, _ := strings.Cut(string(must(io.ReadAll(response.Body))), "\nringlog_security_"+name+"_total ")
	must(fmt.Sscan(text, &value))
	return value
}

// rights are operations by resource type.
type rights map[meta.ACLResource]meta.Operation

// grant replaces the ACLs of alice.
func (f *fixture) grant(r rights) {
	everything := kmsg.DeleteACLsRequestFilter{Principal: new("User:alice"), ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	must(f.admin.Request(f.ctx, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{everything}}))
	for resource, op := range r {
		acl := kmsg.CreateACLsRequestCreation{Principal: "User:alice", Host: "*", ResourceType: kmsg.ACLResourceType(resource), ResourceName: name,
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperation(op), PermissionType: kmsg.ACLPermissionTypeAllow}
		if resource == meta.ACLCluster {
			acl.ResourceName = meta.ClusterResourceName
		}
		must(f.admin.Request(f.ctx, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}}))
	}
}

func (f *fixture) setQuota(kind, entity, key string, value float64) {
	check(must(kadm.NewClient(f.admin).AlterClientQuotas(f.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: kind, Name: &entity}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}}))[0].Err)
}
