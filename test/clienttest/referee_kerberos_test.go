package clienttest

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/base/porttest"
	wire "ringlog/internal/nativewire"
	kit "ringlog/test/kit/kerberostest"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/mirrortest"
)

// kerberosBroker has a GSSAPI listener at address. Site uses a plaintext listener as a super user.
type kerberosBroker struct {
	*mirrortest.Site
	product, address, keytab string
	process                  *ringlogtest.Broker // nil for Kafka
	restart                  func()
}

func keytabLogin(principal, keytab string) string {
	return fmt.Sprintf("%s required useKeyTab=true storeKey=true keyTab=%q principal=%q", jaas.KerberosModule, keytab, principal+"@"+kit.Realm)
}

func useKerberosConfig(t *testing.T, text string) {
	path := kit.WriteFile(t, text)
	t.Setenv("KRB5_CONFIG", path)
	t.Setenv("JAVA_TOOL_OPTIONS", "-Dsun.security.krb5.msinterop.kstring=true -Djava.security.krb5.conf="+path)
}

// startKerberosBroker gives Kafka and Ringlog the same settings.
func startKerberosBroker(t *testing.T, product string, extra ...string) *kerberosBroker {
	ports := porttest.Take(t, 3)
	b := &kerberosBroker{mirrortest.NewSite(t, ringlogtest.Binary(t), fmt.Sprint("127.0.0.1:", ports[0])), product, fmt.Sprint("localhost:", ports[2]), kit.WriteFile(t, kit.Keytab(t, 1)), nil, nil}
	listeners := "PLAINTEXT://" + b.Brokers + ",SASL_PLAINTEXT://" + b.address
	settings := []string{
		"sasl.enabled.mechanisms=GSSAPI", "sasl.kerberos.service.name=kafka", "sasl.kerberos.principal.to.local.rules=" + kit.Rules,
		"listener.name.sasl_plaintext.gssapi.sasl.jaas.config=" + keytabLogin(kit.Service, b.keytab) + " isInitiator=false;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:carol",
		"connections.max.reauth.ms=3600000", "connection.failed.authentication.delay.ms=1",
	}
	if product == "ringlog" {
		flags := []string{"--kafka-addr", listeners}
		for _, setting := range append(settings, extra...) {
			flags = append(flags, "--set", setting)
		}
		b.process = ringlogtest.Start(t, ringlogtest.Options{Flags: flags})
		b.restart = func() {
			b.process.Kill()
			b.process.Launch()
			b.process.WaitReady()
		}
		return b
	}
	config := kit.WriteFile(t, fmt.Sprintf(kafkaProperties, ports[0], ports[1], t.TempDir())+strings.ReplaceAll(strings.Join(settings, "\n"), `\`, `\\`)+
		fmt.Sprintf("\nlisteners=%s,CONTROLLER://127.0.0.1:%d\n", listeners, ports[1])+
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT\n")
	succeed(t, java("java", "kafka.tools.StorageTool"), "format", "--cluster-id", "cmluZ2xvZy1taXJyb3ItMQ", "--config", config)
	kill := func() {}
	b.restart = func() {
		kill()
		kill = launch(t, append(java("java", "kafka.Kafka"), config))
		b.Until("Kafka", func() error { _, err := b.Admin.ListGroups(b.Ctx); return err })
	}
	b.restart()
	return b
}

func (b *kerberosBroker) dial(t *testing.T) net.Conn {
	conn := must(net.Dial("tcp", b.address))
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	return conn
}

// connectedUser finds the user by the one topic that it may describe, which has its name in hexadecimal.
func connectedUser(conn net.Conn) (user string) {
	response, err := ringlogtest.Exchange[*kmsg.MetadataResponse](conn, &kmsg.MetadataRequest{Version: 4})
	if err != nil {
		return kit.Closed
	}
	if len(response.Topics) == 1 {
		_, _ = fmt.Sscanf(*response.Topics[0].Topic, "%x", &user)
	}
	return user
}

func kerberosLogIn(conn net.Conn, messages [][]byte) string {
	must(ringlogtest.Exchange[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}))
	for _, message := range messages {
		response, err := ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message})
		if err != nil {
			return kit.Closed
		} else if response.ErrorCode == kerr.SaslAuthenticationFailed.Code {
			return kit.Rejected
		}
	}
	return connectedUser(conn)
}

// kerberosLogInV0 expects no response to the last message.
func kerberosLogInV0(conn net.Conn, messages [][]byte) string {
	must(ringlogtest.Exchange[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Mechanism: "GSSAPI"}))
	for i, message := range messages {
		must(conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...)))
		if size := uint32(0); i == 0 && binary.Read(conn, binary.BigEndian, &size) == nil {
			must(io.CopyN(io.Discard, conn, int64(size)))
		}
	}
	return connectedUser(conn)
}

func (b *kerberosBroker) checkMintedTickets(t *testing.T) {
	as := func(principal string) [][]byte { return kit.NewLogin(t, principal).Messages(t) }
	created := map[string]bool{kit.Rejected: true}
	for _, user := range kit.Users {
		if topic := fmt.Sprintf("%x", user); !created[user] {
			created[user] = true
			must(b.Admin.CreateACLs(b.Ctx, kadm.NewACLs().Allow("User:"+user).Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)))
			b.CreateTopic(topic, 1)
		}
	}
	b.Until("the topics", func() error {
		if topics, _ := b.Admin.ListTopics(b.Ctx); len(topics) < len(created)-1 {
			return kerr.UnknownTopicOrPartition
		}
		return nil
	})
	unmapped, premature := kit.Rejected, kit.Closed
	if b.product == "kafka" {
		unmapped, premature = kit.Closed, "" // a response without topics
	}
	kit.Script(t, b.keytab, unmapped, func(messages [][]byte) string { return kerberosLogIn(b.dial(t), messages) })
	const alice = "alice@" + kit.Realm
	first, second := b.dial(t), b.dial(t)
	for _, row := range [][3]string{
		{"handshake v0", kerberosLogInV0(b.dial(t), as(alice)), "alice"},
		{"handshake v0 without a rule", kerberosLogInV0(b.dial(t), as("alice@OTHER")), kit.Closed},
		{"request before the last message", kerberosLogIn(b.dial(t), as(alice)[:1]), premature},
		{"re-authentication", kerberosLogIn(first, as(alice)) + kerberosLogIn(first, as(alice)), "alicealice"},
		{"re-authentication as another user", kerberosLogIn(second, as(alice)) + kerberosLogIn(second, as("Bob@AD.TEST")), "alice" + kit.Rejected},
	} {
		if row[1] != row[2] {
			t.Errorf("%s: got %s, want %s", row[0], row[1], row[2])
		}
	}
	ahead := kit.NewLogin(t, "Bob@AD.TEST")
	ahead.Authenticator.CTime = ahead.Authenticator.CTime.Add(4 * time.Minute)
	recorded := ahead.Messages(t)
	before := kerberosLogIn(b.dial(t), recorded)
	b.restart()
	if after := kerberosLogIn(b.dial(t), recorded); before != "bob" || after != "bob" { // the replay cache is in memory
		t.Errorf("login: %s; its replay after a crash: %s, want bob", before, after)
	}
}

// TestKerberosWithKDC runs the same logins against Kafka.
func TestKerberosWithMintedTickets(t *testing.T) {
	useKerberosConfig(t, kit.Config)
	native := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
	b := startKerberosBroker(t, "ringlog", "native-addr="+native)
	b.checkMintedTickets(t)
	check(t, os.Truncate(b.keytab, 0))
	if got := kerberosLogIn(b.dial(t), kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)); got != kit.Closed {
		t.Errorf("while the keytab is being replaced: %s", got)
	}
	b.address = native
	conn := b.dial(t)
	must(conn.Write(new(wire.Codec).AppendFrame(nil, wire.Header{Kind: wire.KindAuthenticate}, &wire.Authenticate{Mechanism: "GSSAPI", Token: kit.NewLogin(t, "Bob@AD.TEST").Messages(t)[0]})))
	if response := must(io.ReadAll(conn)); len(response) > 0 {
		t.Errorf("the native protocol reports a temporary failure as %q", response)
	}
}
