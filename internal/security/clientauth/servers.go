package clientauth

import (
	"errors"
	"fmt"

	"ringlog/internal/base/hostport"
)

// ErrServers marks an error in the addresses of a file. Its text quotes nothing from the file.
var ErrServers = errors.New("invalid bootstrap.servers")

// Servers returns the bootstrap.servers of a client.properties file, for which librdkafka has a second name.
func Servers(path string, environment ...string) ([]hostport.Address, error) {
	file, err := readFile(path, environment)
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
	if err != nil {
		return nil, fmt.Errorf("%w in %s: %w", ErrServers, path, err)
	}
	return addresses, nil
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
