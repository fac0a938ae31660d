package server

import (
	"strings"
	"testing"
)

func TestUpgradeNeverSkipsASecurityVariable(t *testing.T) {
	const authorizer = "KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	for environment, fatal := range map[string]bool{
		authorizer: false,
		authorizer + " KAFKA_NUM_PARTITIONS=many":                                 true,
		"KAFKA_LISTENERS=SASL_PLAINTEXT://127.0.0.1:1":                            true,
		"KAFKA_SSL_TRUSTSTORE_LOCATION=of-a-client.jks KAFKA_NUM_PARTITIONS=many": false,
	} {
		variables := readVariables(strings.Fields(environment))
		config := Sources{}.mergeForUpgrade(Config{}, Config{}, variables)
		if err := config.checkSecurityApplied(variables); (err != nil) != fatal {
			t.Errorf("%s: %v", environment, err)
		}
	}
}
