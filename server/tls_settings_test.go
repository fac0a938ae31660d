package server

import (
	"strings"
	"testing"
)

func TestSupplementarySettingsNeedNoListener(t *testing.T) {
	for _, environment := range []string{
		`KAFKA_SSL_KEYSTORE_PASSWORD="a KAFKA_SSL_KEY_PASSWORD=b KAFKA_SSL_TRUSTSTORE_TYPE="JKS KAFKA_SSL_KEYSTORE_FILENAME=missing`,
		"KAFKA_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE=maybe KAFKA_LISTENER_NAME_X_SSL_TRUSTSTORE_PASSWORD=c KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=",
	} {
		variables := readVariables(strings.Fields(environment))
		var config Config
		for _, v := range variables {
			if err := config.setVariable(v); err != nil || v.asksForSecurity() {
				t.Errorf("%s can stop the broker: %v", v.name, err)
			}
		}
		config.EnsureDefaults()
		if _, err := config.resolve(); err != nil {
			t.Error(err)
		}
	}
}

func TestVariablesKeepQuotedPasswordsAndAnEmptyHostCheck(t *testing.T) {
	for entry, want := range map[string]string{
		`KAFKA_SSL_KEY_PASSWORD="a"`:                                       `"a"`,
		`KAFKA_LISTENER_NAME_X_SSL_KEYSTORE_PASSWORD='a`:                   `'a`,
		"KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=":                     "",
		`KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=" "`:                  "",
		"KAFKA_LISTENER_NAME_PEER_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM= ": "",
	} {
		var config Config
		v := readVariables([]string{entry})[0]
		err := config.setVariable(v)
		if got, given := config.security[v.setting]; err != nil || !given || got != want {
			t.Errorf("%s: got %q (set: %t): %v", entry, got, given, err)
		}
	}
}
