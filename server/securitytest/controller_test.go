package securitytest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ringlog/cluster/peer"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/pacing"
	"ringlog/internal/base/porttest"
	"ringlog/server"
	"ringlog/test/kit/testenv"
)

// pod serves the node's certificate as Kubernetes Secrets, and returns the environment that leads to them.
func (f *fixture) pod() []string {
	certificate := f.issue("node", tomorrow, f.ca)
	block, key := pem.Decode(must(os.ReadFile(f.path("node"))))
	ca := must(os.ReadFile(f.path("ca")))
	secrets := map[string]map[string][]byte{"node": {"node.crt": pem.EncodeToMemory(block), "node.key": key}, "trust": {"a.crt": ca, "b.crt": ca}}
	api := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer pod" {
			w.WriteHeader(http.StatusForbidden)
		}
		check(json.NewEncoder(w).Encode(map[string]map[string][]byte{"data": secrets[strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/shop/secrets/")]}))
	}))
	api.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	api.StartTLS()
	f.Cleanup(api.Close)
	check(errors.Join(os.WriteFile(f.path("token"), []byte("pod\n"), 0o600), os.WriteFile(f.path("ca.crt"), ca, 0o600)))
	host, port, _ := net.SplitHostPort(api.Listener.Addr().String())
	return []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port, "KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN=" + f.path("token")}
}

// startRoles starts controller 9 and broker 1 from a file in testdata. edits are pairs of old and new text.
func startRoles(t *testing.T, layout string, edits ...string) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	ports := porttest.Take(t, 3)
	f := &fixture{TB: t, ctx: ctx, dir: t.TempDir(), peer: fmt.Sprint("127.0.0.1:", ports[0]), sasl: fmt.Sprint("127.0.0.1:", ports[1])}
	f.ca = must(devcert.Issue(f.path("ca"), "ca", tomorrow, nil))
	environment := f.pod()
	parts := strings.Split(strings.NewReplacer(edits...).Replace(string(must(os.ReadFile("testdata/"+layout+".properties")))), "\n\n")
	parts[1] += "\nnum.partitions=6\ndefault.replication.factor=2\nmin.insync.replicas=1\ndelete.topic.enable=false"
	for i, id := range []string{"9", "1"} {
		text := strings.NewReplacer("{id}", id, "{dir}", f.path(id), "{keys}", f.dir, "{peer}", f.peer, "{internal}", f.sasl,
			"{client}", fmt.Sprint("127.0.0.1:", ports[2])).Replace(parts[0] + "\n" + parts[1+i])
		check(os.WriteFile(f.path("settings"), []byte(text), 0o600))
		config := must(server.Sources{File: f.path("settings"), Environment: environment, Overrides: []string{"admin-addr=off", "memory=128MiB", "journal-bytes=4MiB"}}.Load())
		config.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
		node := must(server.Start(ctx, config))
		t.Cleanup(func() { check(node.Shutdown(context.Background())) })
	}
	return f
}

func (f *fixture) tool(auth clientauth.Config) *kgo.Broker {
	return f.client(f.peer, auth).SeedBrokers()[0]
}

func (f *fixture) byCertificate(user string) clientauth.Config {
	return clientauth.Config{TLS: f.tls(f.issue(user, tomorrow, f.ca))}
}

func (*fixture) byPassword(user string) clientauth.Config {
	return clientauth.Config{SASL: plain.Auth{User: user, Pass: password}.AsMechanism()}
}

func (f *fixture) describeQuorum(auth clientauth.Config) error {
	response, err := kmsg.NewPtrDescribeQuorumRequest().RequestWith(f.ctx, f.tool(auth))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.ErrorCode)
}

func (f *fixture) allowDescribe(through kmsg.Requestor, principal string) {
	acl := kmsg.CreateACLsRequestCreation{Principal: principal, Host: "*", ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "kafka-cluster",
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationDescribe, PermissionType: kmsg.ACLPermissionTypeAllow}
	request := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}}
	check(kerr.ErrorForCode(must(request.RequestWith(f.ctx, through)).Results[0].ErrorCode))
}

func TestControllerOfADistribution(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		login func(*fixture, string) clientauth.Config
		alice string
		edits []string
	}{
		"strimzi": {login: (*fixture).byCertificate, alice: "User:CN=alice"},
		"bitnami": {login: (*fixture).byPassword, alice: "User:alice"},
		"bitnami with TLS": {alice: "User:alice",
			login: func(f *fixture, user string) clientauth.Config {
				return clientauth.Config{TLS: f.tls(), SASL: f.byPassword(user).SASL}
			},
			edits: []string{"SASL_PLAINTEXT", "SASL_SSL", "node.id", "ssl.client.auth=required\nssl.keystore.location={keys}/node\nssl.truststore.location={keys}/ca\nnode.id"}},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "bitnami" { // TestControllerWithoutTheBrokersAuthorizer covers Secrets and certificates
				testenv.SoakOnly(t)
			}
			t.Parallel()
			f := startRoles(t, strings.Fields(name)[0], c.edits...)
			admin, alice := c.login(f, "admin"), c.login(f, "alice")
			f.checkInheritance(kadm.NewClient(f.client(f.sasl, admin)))
			f.checkControllerAPIs(f.tool(admin))
			if err := f.describeQuorum(alice); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				t.Errorf("without an ACL: %v", err)
			}
			f.allowDescribe(f.tool(admin), c.alice)
			check(f.describeQuorum(alice))
			f.allowDescribe(f.tool(admin), "User:*")
			var anonymous clientauth.Config
			if admin.TLS != nil {
				anonymous.TLS = f.tls()
			}
			if f.describeQuorum(anonymous) == nil {
				t.Error("a client without credentials is served")
			}
			f.checkNotANode(admin)
		})
	}
}

func (f *fixture) checkNotANode(client clientauth.Config) {
	for _, key := range [][]byte{nil, []byte(password)} {
		node := peer.New(peer.Options{Self: func() peer.Identity { return peer.Identity{NodeID: 5} }, TLS: client.TLS, Access: peer.Access{Key: key}})
		if found, _ := node.Observe(f.ctx, f.peer, ""); found.ClusterID != "" {
			f.Error("a client's credentials are accepted from a node")
		}
	}
}

func (f *fixture) checkInheritance(admin *kadm.Client) {
	if _, err := admin.CreateTopic(f.ctx, -1, -1, nil, name); !errors.Is(err, kerr.InvalidReplicationFactor) {
		f.Errorf("the controller's two replicas on one broker: %v", err)
	}
	created := must(admin.CreateTopic(f.ctx, -1, 1, nil, name))
	if minISR := *created.Configs["min.insync.replicas"].Value; created.NumPartitions != 6 || minISR != "1" {
		f.Errorf("got %d partitions and min.insync.replicas=%s", created.NumPartitions, minISR)
	}
	if _, err := admin.DeleteTopic(f.ctx, name); !errors.Is(err, kerr.TopicDeletionDisabled) {
		f.Errorf("deleting the topic: %v", err)
	}
}

// checkControllerAPIs sends every request that the controller offers. A handler that needs a broker would close the connection.
func (f *fixture) checkControllerAPIs(tool *kgo.Broker) {
	cluster := must((&kmsg.DescribeClusterRequest{EndpointType: 2}).RequestWith(f.ctx, tool))
	if cluster.ControllerID != 9 || len(cluster.Brokers) != 1 || fmt.Sprint(cluster.Brokers[0].Host, ":", cluster.Brokers[0].Port) != f.peer {
		f.Errorf("the controllers are %+v", cluster)
	}
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "test", "1"
	for _, api := range must(versions.RequestWith(f.ctx, tool)).ApiKeys {
		if key := kmsg.Key(api.ApiKey); key != kmsg.SASLHandshake && key != kmsg.SASLAuthenticate && key != kmsg.ApiVersions {
			if _, err := tool.Request(f.ctx, f.requestWith(key, api.MaxVersion, nil)); err != nil {
				f.Errorf("%s: %v", key.Name(), err)
			}
		}
	}
}

func TestControllerWithoutTheBrokersAuthorizer(t *testing.T) {
	t.Parallel()
	for layout, c := range map[string]struct {
		login func(*fixture, string) clientauth.Config
		node  string
	}{"strimzi": {(*fixture).byCertificate, "node"}, "bitnami": {(*fixture).byPassword, "controller_user"}} {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			f := startRoles(t, layout, "process.roles=controller", "process.roles=controller\nauthorizer.class.name=\nsuper.users=", "controller-secret", password)
			alice, node := c.login(f, "alice"), c.login(f, c.node)
			if f.describeQuorum(alice) == nil {
				t.Error("the controller serves a user whom the brokers deny")
			}
			f.checkNotANode(alice)
			open := f.tool(node)
			check(kerr.ErrorForCode(must(kmsg.NewPtrDescribeQuorumRequest().RequestWith(f.ctx, open)).ErrorCode))
			f.allowDescribe(f.client(f.sasl, c.login(f, "admin")), "User:other")
			for f.describeQuorum(node) == nil { // until the controller has applied the ACL
				check(pacing.Sleep(f.ctx, 50*time.Millisecond))
			}
			if _, err := open.Request(f.ctx, kmsg.NewPtrDescribeQuorumRequest()); err == nil {
				t.Error("an open connection is served after the first ACL")
			}
			check(f.ctx.Err())
		})
	}
}

func TestPlaintextControllerIsAsClosedAsItsBrokers(t *testing.T) {
	t.Parallel()
	for setting, open := range map[string]bool{
		"num.partitions=1": true,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer":            false,
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PEER:PLAINTEXT,CLIENT:SASL_PLAINTEXT": false,
	} {
		t.Run(setting[:strings.Index(setting, "=")], func(t *testing.T) {
			t.Parallel()
			f := startRoles(t, "plaintext", "{setting}", setting)
			if err := f.describeQuorum(clientauth.Config{}); (err == nil) != open {
				t.Errorf("an anonymous tool: %v", err)
			}
		})
	}
}
