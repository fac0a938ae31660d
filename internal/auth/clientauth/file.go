package clientauth

import (
	"fmt"
	"slices"
	"strings"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
	"ringlog/internal/base/kafkaconf"
)

// Names that only one of the two kinds of client reads. They decide the syntax of a file.
var (
	librdkafkaNames = []string{userKey, passwordKey, principalKey, keytabKey, "sasl.mechanisms", "ssl.ca.location", "ssl.certificate.location", "ssl.key.location",
		"ssl.ca.pem", "enable.ssl.certificate.verification", "metadata.broker.list", "broker.address.family", "api.version.request", "socket.keepalive.enable",
		"socket.nagle.disable", "request.required.acks", "compression.codec", "message.timeout.ms", "message.send.max.retries", "batch.num.messages",
		"queue.buffering.max.ms", "queue.buffering.max.messages", "queue.buffering.max.kbytes", "statistics.interval.ms", "enable.partition.eof"}
	javaPrefixes = []string{jaasKey, "ssl.truststore.", "ssl.keystore.type", kafkaconf.ProvidersSetting}
)

// readFile reads a client's configuration in Java's or librdkafka's syntax, and resolves the
// placeholders of the config providers that it lists.
func readFile(path string, environment []string) (list []kafkaconf.Property, isLibrdkafka bool, err error) {
	text, err := kafkaconf.ReadText(path)
	if err != nil {
		return nil, false, err
	}
	if list, ok := parseLibrdkafka(text); ok {
		return list, true, nil
	}
	list, err = kafkaconf.ParseProperties(text)
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", path, err)
	}
	providers := kafkaconf.NewProviders(list, environment)
	for i, p := range list {
		expanded, err := providers.Expand(p.Value)
		if err != nil && err != kafkaconf.ErrNoProvider && set(map[string]string{}, p.Name, "") {
			return nil, false, fmt.Errorf("%s: %s: %w", path, p.Name, err)
		}
		list[i].Value = expanded
	}
	return list, false, nil
}

// parseLibrdkafka reads lines of name=value without escapes. ok is false if the file has another
// form, a name that only Java reads, or none that only librdkafka reads.
func parseLibrdkafka(text string) (list []kafkaconf.Property, ok bool) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if !found || strings.ContainsAny(name, ": \t\\") || slices.ContainsFunc(javaPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return nil, false
		}
		list, ok = append(list, kafkaconf.Property{Name: name, Value: value}), ok || slices.Contains(librdkafkaNames, name)
	}
	return list, ok
}

// addLoginFile takes the credentials from the KafkaClient section of the JAAS file in KAFKA_OPTS,
// if the protocol needs some and nothing else gives them.
func addLoginFile(values map[string]string, environment []string) error {
	if !strings.HasPrefix(strings.ToUpper(values[protocolKey]), "SASL") || values[userKey]+values[jaasKey]+values[tokenKey] != "" {
		return nil
	}
	file, err := jaas.ReadFile(environment)
	if err != nil {
		return fmt.Errorf("the JAAS file in KAFKA_OPTS: %w", err)
	}
	for _, entry := range file.ClientSection() {
		if entry.Options["username"] != "" && !strings.EqualFold(values[mechanismKey], kerberos.Mechanism) {
			set(values, jaasKey, entry.Text())
			break
		}
	}
	addKerberosLogin(values, file)
	return nil
}
