package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"ringlog/internal/auth/pemstore"
)

// secretsDirectory is where Kafka's container images expect the files that these settings name.
const (
	secretsDirectory      = "/etc/kafka/secrets"
	keystoreFilename      = "ssl.keystore.filename"
	keystoreCredentials   = "ssl.keystore.credentials"
	keyCredentials        = "ssl.key.credentials"
	truststoreFilename    = "ssl.truststore.filename"
	truststoreCredentials = "ssl.truststore.credentials"
)

var passwordFiles = map[string]string{
	pemstore.KeystorePassword: keystoreCredentials, pemstore.KeyPassword: keyCredentials, pemstore.TruststorePassword: truststoreCredentials,
}

// storeSetting takes what the standard settings leave open from those of the images. It may read a password file.
func (s scope) storeSetting(setting string, needsTrust bool) (string, error) {
	path := func(setting string) string {
		name := s.get(setting)
		if name == "" || filepath.IsAbs(name) {
			return name
		}
		return filepath.Join(secretsDirectory, name)
	}
	switch value := s.get(setting); {
	case value != "":
		return value, nil
	case setting == pemstore.Keystore && s.get(pemstore.Key)+s.get(pemstore.KeyFile)+s.get(pemstore.Chain) == "":
		return path(keystoreFilename), nil
	case setting == pemstore.Truststore && s.get(pemstore.Certificates) == "" && needsTrust:
		return path(truststoreFilename), nil
	case passwordFiles[setting] == "" || s.get(passwordFiles[setting]) == "":
		return "", nil
	}
	text, err := os.ReadFile(path(passwordFiles[setting]))
	if err != nil {
		return "", fmt.Errorf("%s: %w", passwordFiles[setting], err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

// loadStores reports an unreadable password file only if a store needs the password.
func (s scope) loadStores(loader *pemstore.Loader, needsTrust bool) (*tls.Config, error) {
	var unreadable []error
	config, err := loader.Load(func(setting string) string {
		value, err := s.storeSetting(setting, needsTrust)
		unreadable = append(unreadable, err)
		return value
	})
	if err != nil {
		return nil, errors.Join(append(unreadable, err)...)
	}
	return config, nil
}
