package clientauth

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestCredentialsInClientFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("jaas.conf", []byte(`KafkaClient { M required username="u" password="from the file"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	const providers = "\nconfig.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider"
	for text, want := range map[string]string{
		`sasl.jaas.config=M required username="u" password="Winter 24" /* password="Fall 23" */;`: "Winter 24",
		`sasl.jaas.config=M required username="u" password="a\\\\b"`:                              `a\b`,
		"sasl.jaas.config=M required \\\n username=u \\\n password=\"se\xf1or\";":                 "señor",
		`sasl.jaas.config=M required username="u" password="${env:SECRET}";` + providers:          "s3",
		`sasl.jaas.config=M required username="u" password="${env:UNSET}";` + providers:           "error: the variable is not set",
		"sasl.username=u\nsasl.password=se\xf1or-5":                                               "señor-5",
		"sasl.username = u\r\nsasl.password = a\\b\\u\\\\\\\r\n# the end":                         `a\b\u\\\`,
		"sasl.username=u\nsasl.password=a\\\\b\nssl.truststore.location=":                         `a\b`,
		"sasl.username: u\nsasl.password: a=\\\n b":                                               "a=b",
		"security.protocol='SASL_PLAINTEXT'\nsasl.username='u'\nsasl.password='p'":                "p",
		"": "from the file",
	} {
		if err := os.WriteFile("c.properties", []byte("security.protocol=SASL_PLAINTEXT\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Load("c.properties", nil, "SECRET=s3", "KAFKA_OPTS=-Djava.security.auth.login.config=jaas.conf")
		if reason, fails := strings.CutPrefix(want, "error: "); fails && (err == nil || !strings.Contains(err.Error(), reason)) || !fails && (c.user != "u" || c.password != want) {
			t.Errorf("%q: got %q, %q, %v; want %q", text, c.user, c.password, err, want)
		}
	}
	if c, err := Load("", nil, "KAFKA_OPTS=-Djava.security.auth.login.config=missing"); err != nil || c.SASL != nil {
		t.Errorf("a client without SASL read the JAAS file: %v", err)
	}
}

func TestQuotesAreRemovedExceptFromCredentials(t *testing.T) {
	c, err := Load("", []string{`security.protocol="SASL_PLAINTEXT"`, "sasl.mechanism='PLAIN'", "user=u", `pass="p"`})
	if err != nil || c.SASL.Name() != "PLAIN" || c.password != `"p"` {
		t.Fatalf("%+v, %v", c, err)
	}
	if err := c.Explain(kerr.SaslAuthenticationFailed); !strings.Contains(err.Error(), "quotes") {
		t.Errorf("a failed login gives %v", err)
	}
}

func TestUnquotingChangesNoWorkingFile(t *testing.T) {
	t.Chdir(t.TempDir())
	const login = "security.protocol='SSL'\nsasl.username=u\nsasl.password='p'\nssl.endpoint.identification.algorithm=''\n"
	for text, overrides := range map[string][]string{login + "security.protocol=SASL_SSL": nil, login: {"security.protocol=SASL_SSL"}} {
		if err := os.WriteFile("c.properties", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if c, err := Load("c.properties", overrides); err != nil || c.password != "'p'" || c.TLS.InsecureSkipVerify {
			t.Errorf("%q with %v gives %+v, %v", text, overrides, c, err)
		}
	}
}
