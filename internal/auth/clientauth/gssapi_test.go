package clientauth

import (
	"fmt"
	"testing"

	"ringlog/internal/auth/jaas"
	kit "ringlog/test/kit/kerberostest"
)

func TestKerberosProperties(t *testing.T) {
	const secured, module = "security.protocol=SASL_PLAINTEXT\n", jaas.KerberosModule + " required "
	keytab := kit.WriteFile(t, kit.Keytab(t, 1))
	login := fmt.Sprintf("%s useKeyTab=true keyTab=%q principal=%q;", module, keytab, kit.Service)
	environment := []string{"KRB5_CONFIG=" + kit.WriteFile(t, kit.Config), "KAFKA_OPTS=-D" + jaas.FileProperty + "=" + kit.WriteFile(t, "KafkaClient {"+login+"};")}
	for _, row := range [][2]string{
		{secured + "sasl.jaas.config=" + login, "GSSAPI"},
		{secured + "sasl.kerberos.principal=kafka/localhost\nsasl.kerberos.keytab=" + keytab, "GSSAPI"},
		{secured + "sasl.kerberos.principal=other\nsasl.kerberos.keytab=" + keytab, "invalid"},
		{"sasl.mechanism=GSSAPI\nsasl.username=alice\nsasl.password=secret", "GSSAPI"},
		{"sasl.jaas.config=" + module + `useTicketCache=true ticketCache="/cache";`, "GSSAPI"},
		{"sasl.jaas.config=" + module + "useTicketCache=true;", "ambient"},
		{"sasl.jaas.config=" + module + ";", "invalid"},
		{"sasl.mechanism=GSSAPI", "ambient"},
		{secured, "ambient"},
		{"sasl.kerberos.service.name=kafka", "none"},
		{"sasl.kerberos.service.name=kafka\nsasl.username=alice\nsasl.password=secret", "SCRAM-SHA-256"},
	} {
		c, err := Load(kit.WriteFile(t, row[0]), nil, environment...)
		got := "none"
		switch {
		case err != nil:
			got = "invalid"
		case c.Ambient:
			got = "ambient"
		case c.SASL != nil:
			got = c.SASL.Name()
		}
		if got != row[1] || got == "GSSAPI" && c.password != "" {
			t.Errorf("%q: got %s (%v) with HTTP password %q, want %s", row[0], got, err, c.password, row[1])
		}
	}
}
