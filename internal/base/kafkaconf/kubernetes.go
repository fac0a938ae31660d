package kafkaconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	secretClass         = "io.strimzi.kafka.KubernetesSecretConfigProvider"
	serviceAccountToken = "/var/run/secrets/kubernetes.io/serviceaccount/token"
	secretTimeout       = 10 * time.Second
	secretBytesMax      = 8 << 20 // 1 MiB of data, encoded, and its annotations
)

var secretName = regexp.MustCompile(`^(?:([a-z0-9][a-z0-9-]*)/)?([a-z0-9][a-z0-9.-]*)$`)

// secretProvider reads each Kubernetes Secret once, so that a certificate and its key are of the same version.
// A key may be a pattern, whose values are joined by line breaks.
func secretProvider(variables map[string]string) provider {
	secrets := map[string]func() (map[string][]byte, error){}
	return func(name, pattern string) (string, error) {
		if secrets[name] == nil {
			secrets[name] = sync.OnceValues(func() (map[string][]byte, error) { return readSecret(variables, name) })
		}
		data, err := secrets[name]()
		var values []string
		for _, key := range slices.Sorted(maps.Keys(data)) {
			if matches, _ := filepath.Match(pattern, key); matches {
				values = append(values, string(data[key]))
			}
		}
		if err != nil || len(values) == 0 {
			return "", cmp.Or(err, errors.New("the secret does not have that key"))
		}
		return strings.Join(values, "\n"), nil
	}
}

// readSecret asks the API server of the pod's cluster, as the pod's service account.
func readSecret(variables map[string]string, name string) (map[string][]byte, error) {
	parts, host := secretName.FindStringSubmatch(name), variables["KUBERNETES_SERVICE_HOST"]
	switch {
	case parts == nil:
		return nil, errors.New("the placeholder needs NAMESPACE/SECRET and a key")
	case host == "":
		return nil, errors.New("KUBERNETES_SERVICE_HOST is not set: secrets can be read only in a pod")
	}
	tokenFile := cmp.Or(variables["KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN"], serviceAccountToken)
	token, tokenErr := ReadText(tokenFile)
	authority, err := ReadText(filepath.Join(filepath.Dir(tokenFile), "ca.crt"))
	namespace := parts[1]
	if namespace == "" && err == nil {
		namespace, err = ReadText(filepath.Join(filepath.Dir(tokenFile), "namespace"))
	}
	if err = cmp.Or(tokenErr, err); err != nil {
		return nil, fmt.Errorf("reading the service account: %w", err)
	}
	server := net.JoinHostPort(host, cmp.Or(variables["KUBERNETES_SERVICE_PORT"], "443"))
	return getSecret(fmt.Sprintf("https://%s/api/v1/namespaces/%s/secrets/%s", server, strings.TrimSpace(namespace), parts[2]), strings.TrimSpace(token), authority)
}

func getSecret(url, token, authority string) (map[string][]byte, error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority)) // without one, the handshake fails
	client := http.Client{
		Timeout: secretTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the Kubernetes API responded with %s", response.Status)
	}
	var secret struct{ Data map[string][]byte }
	if err := json.NewDecoder(io.LimitReader(response.Body, secretBytesMax)).Decode(&secret); err != nil {
		return nil, fmt.Errorf("reading the response of the Kubernetes API: %w", err)
	}
	return secret.Data, nil
}
