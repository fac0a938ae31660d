package opstest

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
)

const plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "

func writeSettings(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "settings.properties")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func serveSettings(t *testing.T, text string) *ringlogtest.Broker {
	return ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--config", writeSettings(t, text)}})
}

func runAgainst(t *testing.T, b *ringlogtest.Broker, arguments ...string) (string, error) {
	output, err := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append(arguments, "-b", b.Address, "--timeout", "1m")...).CombinedOutput()
	return string(output), err
}

func dialBroker(t *testing.T, b *ringlogtest.Broker) net.Conn {
	socket, err := net.Dial("tcp", b.Address)
	must(t, err)
	t.Cleanup(func() { socket.Close() })
	must(t, socket.SetDeadline(time.Now().Add(time.Minute)))
	return socket
}

func checkLogins(t *testing.T, b *ringlogtest.Broker, logins map[string]bool) {
	t.Helper()
	for login, want := range logins {
		socket := dialBroker(t, b)
		_, err := ringlogtest.Exchange[*kmsg.SASLHandshakeResponse](socket, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		must(t, err)
		response, err := ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](socket,
			&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + strings.Replace(login, ":", "\x00", 1))})
		must(t, err)
		if got := response.ErrorCode == 0; got != want {
			t.Errorf("%s logs in: %t, want %t", login, got, want)
		}
	}
}

// withPlain turns the default listener into one with PLAIN.
const withPlain = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n"

func TestJAASComments(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+writeSettings(t, "KafkaServer { "+plainModule+`user_file="f"; };`))
	b := serveSettings(t, withPlain+"listener.name.plaintext.plain.sasl.jaas.config="+plainModule+
		`user_bo="north3" "user_a@b.test"="x" user_jose="se\u00f1or-5" user_win="a\\\\b" /* user_bo="south2" user_temp="guest1" */;`)
	checkLogins(t, b, map[string]bool{"bo:north3": true, "a@b.test:x": true, "bo:south2": false, "temp:guest1": false, "file:f": false})
	for _, text := range []string{
		"sasl.jaas.config=" + plainModule + `username="bo" password="north3" /* password="Fall 23" */;`,
		"sasl.username=jose\nsasl.password=se\xf1or-5",
		"sasl.username=win\nsasl.password=a\\b",
	} {
		if output, err := runAgainst(t, b, "topic", "list", "--command-config", writeSettings(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+text)); err != nil {
			t.Errorf("%q: %v: %s", text, err, output)
		}
	}
}

func TestJAASFile(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config="+writeSettings(t, `
		KafkaServer { `+plainModule+`user_general="g"; };
		plaintext.KafkaServer {
			`+plainModule+`user_anna="Winter 24"
			// user_temp="guest1"
			;
			org.apache.kafka.common.security.scram.ScramLoginModule required user_scram="s";
		};
		KafkaClient { `+plainModule+`username="anna" password="Winter 24"; };`))
	b := serveSettings(t, withPlain+"connection.failed.authentication.delay.ms=0\nsasl.jaas.config="+plainModule+`user_unprefixed="u";`)
	checkLogins(t, b, map[string]bool{"anna:Winter 24": true, "general:g": false, "temp:guest1": false, "scram:s": false, "unprefixed:u": false})
	if output, err := runAgainst(t, b, "topic", "list", "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN"); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}

func TestConfigProviders(t *testing.T) {
	t.Setenv("ZONE", "zone-b")
	b := serveSettings(t, withPlain+`broker.rack=${env:ZONE}
		config.providers=env,file
		config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
		config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
		sasl.jaas.config=`+plainModule+`user_bo="${file:`+writeSettings(t, "bo=north3")+`:bo}";`)
	output, err := runAgainst(t, b, "config", "list", "broker", "1", "--all", "-X", "sasl.mechanism=PLAIN", "-X", "user=bo", "-X", "pass=north3")
	if err != nil || !strings.Contains(output, "zone-b") || strings.Contains(output+b.Log(), "north3") {
		t.Errorf("%v: %s", err, output)
	}
}

func TestSettingsWithoutTheirEffectAreReported(t *testing.T) {
	t.Parallel()
	const text = "broker.rack=zone-a # hall 2\nmetadata.log.dir=/\nringlog.remote.region=${env:REGION}\n"
	b := serveSettings(t, text)
	report, err := runAgainst(t, b, "doctor", "--config", writeSettings(t, text), "--data-dir", b.DataDirectory, "--kafka-addr", b.Address, "--admin-addr", b.AdminAddress)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 8 {
		t.Errorf("doctor: %v", err)
	}
	for name, level := range map[string]string{"broker.rack": "WARNING", "metadata.log.dir": "ERROR", "ringlog.remote.region": "ERROR"} {
		if !strings.Contains(report, level+" setting: "+name) || !strings.Contains(b.Log(), "setting="+name) {
			t.Errorf("%s is not in both:\n%s\n%s", name, report, b.Log())
		}
	}
}

func TestConnectionLimitsOfAddressesAndListeners(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"max.connections.per.ip=1\nmax.connections.per.ip.overrides=[::1]:9,127.0.0.1:3": 3,
		"max.connections.per.ip.overrides=localhost:0":                                   0,
		"listener.name.plaintext.max.connections=2":                                      2,
		"listener.name.plaintext.max.connections=0":                                      0,
	} {
		if got := admitted(t, serveSettings(t, text), 5); got != want {
			t.Errorf("%q: %d connections, want %d", text, got, want)
		}
	}
}

// admitted opens connections, which stay open, and counts those that get a response.
func admitted(t *testing.T, b *ringlogtest.Broker, attempts int) (count int) {
	for range attempts {
		if _, err := ringlogtest.Exchange[*kmsg.ApiVersionsResponse](dialBroker(t, b), &kmsg.ApiVersionsRequest{}); err == nil {
			count++
		}
	}
	return count
}

func TestConsumerProtocolCanBeDisabled(t *testing.T) {
	t.Parallel()
	request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	request.Group = "g"
	response, err := ringlogtest.Exchange[*kmsg.ConsumerGroupHeartbeatResponse](dialBroker(t, serveSettings(t, "group.coordinator.rebalance.protocols=classic")), request)
	must(t, err)
	if response.ErrorCode != kerr.UnsupportedVersion.Code {
		t.Errorf("got %v", kerr.ErrorForCode(response.ErrorCode))
	}
}
