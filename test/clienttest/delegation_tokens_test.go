package clienttest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

func TestJavaUsesDelegationTokens(t *testing.T) {
	if *installed == "" {
		t.Skip(noClients)
	}
	address := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
	ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--kafka-addr", "SASL_PLAINTEXT://" + address,
		"--set", "delegation.token.secret.key=key", "--set", "ringlog.bootstrap.user=alice:secret", "--set", "super.users=User:alice",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
	connect := func(login string) []string {
		path := filepath.Join(t.TempDir(), "client.properties")
		text := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule" + login
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return []string{"--bootstrap-server", address, "--command-config", path}
	}
	const command = "DelegationTokenCommand"
	created := run(t, java("java", "org.apache.kafka.tools."+command), append(connect(javaLogin), "--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob")...)
	token := regexp.MustCompile(`(\S{22}) +(\S{86}==)`).FindStringSubmatch(created.output)
	if token == nil {
		t.Fatalf("no token in:\n%s%s", created.output, created.errors)
	}
	withToken := connect(fmt.Sprintf(` required username=%q password=%q tokenauth="true";`, token[1], token[2]))
	runTools(t, []tool{{"TopicCommand", "--create --topic jobs", 0, []string{"Created topic jobs"}}}, withToken...)
	runTools(t, []tool{
		{command, "--describe --owner-principal User:alice", 0, []string{token[1], token[2], "[User:bob]"}},
		{command, "--renew --renew-time-period -1 --hmac " + token[2], 0, []string{"Completed renew"}},
		{command, "--expire --expiry-time-period -1 --hmac " + token[2], 0, []string{"Completed expire"}},
	}, connect(javaLogin)...)
	runTools(t, []tool{{"TopicCommand", "--list", 1, []string{"invalid credentials"}}}, withToken...)
}
