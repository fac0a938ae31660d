package mirror

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/security/clientauth"
	"ringlog/meta"
)

// FilesSetting lists the client files of a broker.
const FilesSetting = "ringlog.mirror.client.files"

const sourceAddressesMax = 32

var errCredentials = errors.New("this broker has no usable credentials for the source")

// clientFile is a version of a client.properties file. The zero value stands for plaintext without SASL.
type clientFile struct {
	path     string
	modified time.Time
}

// load reads the TLS and SASL settings. Its error says nothing of the contents, which a parser's message might quote.
func (f clientFile) load() (auth clientauth.Config, err error) {
	if f.path == "" {
		return auth, nil
	}
	if auth, err = clientauth.Load(f.path, nil, os.Environ()...); err != nil {
		return auth, invalidFile(f.path)
	}
	return auth, nil
}

func invalidFile(path string) error {
	return fmt.Errorf("%w: %s is unreadable or invalid; for the reason, run ringlog topic list --command-config %[2]s", errCredentials, path)
}

// CheckFiles returns an error unless every client file is valid and names its servers.
func CheckFiles(paths []string) error {
	for _, path := range paths {
		if _, err := (clientFile{path: path}).load(); err != nil {
			return fmt.Errorf("%s: %w", FilesSetting, err)
		}
		if servers, _ := clientauth.Servers(path, os.Environ()...); len(servers) == 0 {
			return fmt.Errorf("%s: %s has no bootstrap.servers, so it applies to no source", FilesSetting, path)
		}
	}
	return nil
}

// findFile returns the first file whose bootstrap.servers has all the addresses. Credentials go nowhere else.
func findFile(paths, addresses []string) (clientFile, error) {
	var problem error
	for _, path := range paths {
		info, statErr := os.Stat(path)
		servers, err := clientauth.Servers(path, os.Environ()...)
		if statErr != nil || err != nil {
			problem = invalidFile(path)
			continue
		}
		unlisted := slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
			return slices.ContainsFunc(servers, func(server string) bool { return strings.EqualFold(server, address) })
		})
		if len(unlisted) == 0 {
			return clientFile{path, info.ModTime()}, nil
		} else if len(unlisted) < len(addresses) {
			problem = fmt.Errorf("%w: bootstrap.servers in %s lacks %s", errCredentials, path, unlisted[0])
		}
	}
	return clientFile{}, problem
}

// fileOf returns the file of an existing mirror. A secured mirror never falls back to plaintext.
func fileOf(paths []string, m *meta.Mirror) (clientFile, error) {
	file, err := findFile(paths, m.Source)
	switch {
	case file.path != "" || !m.Secured:
		return file, nil
	case err == nil:
		err = fmt.Errorf("%w: no file in %s lists %s", errCredentials, FilesSetting, strings.Join(m.Source, ","))
	}
	return file, err
}

// checkAddresses does not repeat a bad address, which may be a URL with a password.
func checkAddresses(addresses []string) error {
	if len(addresses) == 0 || len(addresses) > sourceAddressesMax {
		return invalidf("the source needs 1 to %d addresses", sourceAddressesMax)
	}
	for i, address := range addresses {
		host, port, _ := net.SplitHostPort(address)
		if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || host == "" || len(host) > 253 || strings.ContainsAny(host, "@/ \t\n") {
			return invalidf("source address %d is not host:port; credentials belong in %s", i+1, FilesSetting)
		}
	}
	return nil
}
