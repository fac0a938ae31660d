package clientauth

import (
	"context"
	"net"
	"net/http"

	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/httpguard"
)

// Do sends a request to the admin API. A password or token is sent only over HTTPS or to loopback, and follows no redirect.
func (c Config) Do(request *http.Request) (*http.Response, error) {
	host := request.URL.Hostname()
	private := request.URL.Scheme == "https" || host == "localhost" || net.ParseIP(host).IsLoopback()
	switch {
	case private && c.token != "":
		request.Header.Set("Authorization", "Bearer "+c.token)
	case private && c.user != "":
		request.SetBasicAuth(c.user, c.password)
	}
	client := &http.Client{Transport: tlsconn.Transport(c.DialTLS(), request.URL)}
	if request.Header.Get("Authorization") != "" {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return client.Do(request)
}

// ForAdmin returns c if the admin port at the URL base belongs to the cluster, and otherwise c without its login. A default
// or mistyped address may be that of another cluster or program.
func (c Config) ForAdmin(ctx context.Context, base, clusterID string) Config {
	anonymous := Config{TLS: c.TLS}
	if c.SASL == nil || clusterID == "" {
		return anonymous
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/livez", http.NoBody)
	if err != nil {
		return anonymous
	}
	response, err := anonymous.Do(request)
	if err != nil {
		return anonymous
	}
	defer response.Body.Close()
	if response.Header.Get(httpguard.ClusterHeader) != clusterID {
		return anonymous
	}
	return c
}
