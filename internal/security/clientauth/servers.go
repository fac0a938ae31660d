package clientauth

import "strings"

// Servers returns the bootstrap.servers of a client.properties file, without protocol prefixes.
func Servers(path string, environment ...string) (addresses []string, err error) {
	file, err := readFile(path, environment)
	for _, property := range file {
		if property.Name != "bootstrap.servers" {
			continue
		}
		addresses = nil
		for address := range strings.SplitSeq(property.Value, ",") {
			if _, rest, prefixed := strings.Cut(address, "://"); prefixed {
				address = rest
			}
			if address = strings.TrimSpace(address); address != "" {
				addresses = append(addresses, address)
			}
		}
	}
	return addresses, err
}
