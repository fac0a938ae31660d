package clientauth

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"ringlog/internal/base/hostport"
)

// ErrServers marks an error in the addresses of a file. Its text quotes nothing from the file.
var ErrServers = errors.New("invalid bootstrap.servers")

// iniComment finds what may be a comment, whose addresses must get no credentials.
var iniComment = regexp.MustCompile(`\s;`)

// Servers returns the bootstrap.servers of a client.properties file, for which librdkafka has a second name.
// With ErrServers it also returns the valid host:port items between commas.
func Servers(path string, environment ...string) ([]hostport.Address, error) {
	file, _, err := readFile(path, environment)
	if err != nil {
		return nil, err
	}
	var text string
	for _, property := range file {
		if property.Name == "bootstrap.servers" || property.Name == "metadata.broker.list" && text == "" {
			text = property.Value
		}
	}
	addresses, err := hostport.ParseList(text, hostport.KafkaPort)
	if err == nil && (len(addresses) == 0 && strings.TrimSpace(text) != "" || iniComment.MatchString(text)) {
		err = errors.New("expected host:port, without a comment")
	}
	if err == nil {
		return addresses, nil
	}
	addresses = nil
	for item := range strings.SplitSeq(text, ",") {
		inValidList, _ := hostport.Parse(item, hostport.KafkaPort) // differs for an IPv6 address without a port
		if a, err := hostport.Parse(item, hostport.NoDefault); err == nil && a == inValidList {
			addresses = append(addresses, a)
		}
	}
	return addresses, fmt.Errorf("%w in %s: %w", ErrServers, path, err)
}

// CheckSchemes returns an error if an address names a protocol whose TLS or SASL the configuration lacks.
func (c Config) CheckSchemes(addresses []hostport.Address) error {
	for _, a := range addresses {
		usable, known := map[string]bool{
			"SSL": c.TLS != nil, "TLS": c.TLS != nil, "KAFKA+SSL": c.TLS != nil, "HTTPS": c.TLS != nil,
			"SASL_PLAINTEXT": c.SASL != nil, "SASL_SSL": c.TLS != nil && c.SASL != nil,
		}[a.Scheme]
		if known && !usable {
			return fmt.Errorf("%s://%s needs TLS or SASL settings that are not given", a.Scheme, a)
		}
	}
	return nil
}
