package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/hostport"
	"ringlog/meta"
)

// Client files are matched by address, so that requests and metadata hold neither paths nor credentials. Spelling does
// not matter, and localhost is 127.0.0.1, but other names are not resolved. The mirror connects with the file's
// spelling. If no file applies, create says which addresses the files are for. A malformed address in a file is a
// warning at startup.

// FilesSetting lists the client files of a broker.
const FilesSetting = "ringlog.mirror.client.files"

const sourceAddressesMax = 32

var errCredentials = errors.New("this broker has no usable credentials for the source")

// clientFile is a version of a client.properties file. The zero value stands for plaintext without SASL.
type clientFile struct {
	path     string
	modified time.Time
	// seeds are the source's addresses as the file spells them: another spelling, such as localhost, may resolve to more.
	seeds []string
}

// load reads the TLS and SASL settings. Its error says nothing of the contents, which a parser's message might quote.
func (f clientFile) load() (auth clientauth.Config, err error) {
	if f.path == "" {
		return auth, nil
	}
	if auth, err = clientauth.Load(f.path, nil, os.Environ()...); err != nil {
		return auth, invalidFile(f.path)
	}
	if auth.Ambient {
		return clientauth.Config{}, fmt.Errorf("%w: %s must name its own Kerberos keytab, password or ticketCache", errCredentials, f.path)
	}
	return auth, nil
}

func invalidFile(path string) error {
	return fmt.Errorf("%w: %s is unreadable or invalid; for the reason, run ringlog topic list --command-config %[2]s", errCredentials, path)
}

// CheckFiles returns an error unless every client file is valid and names its servers. It only warns of malformed addresses.
func CheckFiles(paths []string, logger *slog.Logger) error {
	for _, path := range paths {
		if _, err := (clientFile{path: path}).load(); err != nil {
			return fmt.Errorf("%s: %w", FilesSetting, err)
		}
		if servers, err := serversOf(path); errors.Is(err, clientauth.ErrServers) {
			logger.Warn("a mirror's client file applies only to its valid addresses", "error", err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", FilesSetting, err)
		} else if len(servers) == 0 {
			return fmt.Errorf("%s: %s has no bootstrap.servers, so it applies to no source", FilesSetting, path)
		}
	}
	return nil
}

func serversOf(path string) ([]hostport.Address, error) {
	servers, err := clientauth.Servers(path, os.Environ()...)
	if errors.Is(err, clientauth.ErrServers) {
		return servers, err
	} else if err != nil {
		return nil, invalidFile(path)
	}
	return servers, nil
}

// findFile returns the first file whose bootstrap.servers has all the addresses. Credentials go nowhere else.
func findFile(paths, addresses []string) (clientFile, error) {
	var problem error
	for _, path := range paths {
		info, statErr := os.Stat(path)
		servers, err := serversOf(path)
		seeds, unlisted := matchServers(servers, addresses)
		switch {
		case statErr != nil:
			problem = invalidFile(path)
		case len(unlisted) == 0:
			return clientFile{path, info.ModTime(), seeds}, nil
		case errors.Is(err, clientauth.ErrServers):
			problem = fmt.Errorf("%w: %w", errCredentials, err)
		case err != nil:
			problem = err
		case len(seeds) > 0:
			problem = fmt.Errorf("%w: bootstrap.servers in %s lacks %s", errCredentials, path, unlisted[0])
		}
	}
	return clientFile{}, problem
}

// matchServers returns the spellings that servers has for addresses, and the addresses that it lacks.
func matchServers(servers []hostport.Address, addresses []string) (seeds, unlisted []string) {
	for _, address := range addresses {
		parsed, err := hostport.Parse(address, hostport.KafkaPort)
		at := slices.Index(hostport.Strings(servers), address)
		if at < 0 && err == nil {
			at = slices.IndexFunc(servers, parsed.Same)
		}
		if at < 0 {
			unlisted = append(unlisted, address)
		} else {
			seeds = append(seeds, servers[at].String())
		}
	}
	return seeds, unlisted
}

// fileOf returns the file of an existing mirror. A secured mirror never falls back to plaintext.
func fileOf(paths []string, m *meta.Mirror) (clientFile, error) {
	file, err := findFile(paths, m.Source)
	switch {
	case file.path != "" || !m.Secured:
		return file, nil
	case err == nil:
		err = fmt.Errorf("%w: %s", errCredentials, explainNoFile(paths, m.Source))
	}
	return file, err
}

// explainNoFile says which addresses the client files are for instead.
func explainNoFile(paths, addresses []string) string {
	parts := []string{fmt.Sprintf("no client file in %s lists %s", FilesSetting, strings.Join(addresses, ","))}
	for _, path := range paths {
		servers, err := serversOf(path)
		if err != nil { // findFile reports it
			servers = nil
		}
		parts = append(parts, fmt.Sprintf("%s is for %s", path, cmp.Or(examples(hostport.Strings(servers)), "no address")))
	}
	return strings.Join(parts, "; ")
}

// ParseSource reads the lists of addresses in Request.Source.
func ParseSource(lists []string) ([]hostport.Address, error) {
	addresses, err := hostport.ParseList(strings.Join(lists, ","), hostport.KafkaPort)
	switch {
	case errors.Is(err, hostport.ErrCredentials):
		return nil, invalidf("--source: %v; credentials belong in %s", err, FilesSetting)
	case err != nil:
		return nil, invalidf("--source: %v", err)
	case len(addresses) == 0 || len(addresses) > sourceAddressesMax:
		return nil, invalidf("the source needs 1 to %d addresses", sourceAddressesMax)
	case slices.ContainsFunc(addresses, func(a hostport.Address) bool { return a.Host == "" || a.Port == 0 }):
		return nil, invalidf("--source: each address needs a host and a port above 0")
	}
	return addresses, nil
}

// setSource gives a mirror new addresses, and returns the settings of their client file.
func setSource(m *meta.Mirror, paths, lists []string) (auth clientauth.Config, err error) {
	addresses, err := ParseSource(lists)
	if err != nil {
		return auth, err
	}
	m.Source = hostport.Strings(addresses)
	file, err := findFile(paths, m.Source)
	if err != nil {
		return auth, err
	}
	if auth, err = file.load(); err != nil {
		return auth, err
	}
	m.Secured = m.Secured || file.path != ""
	if err := auth.CheckSchemes(addresses); err != nil {
		return auth, invalidf("%v: %s", err, cmp.Or(file.path, explainNoFile(paths, m.Source)))
	}
	return auth, nil
}
