package clientauth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ringlog/internal/base/httpguard"
)

func TestLoginGoesOnlyToTheClustersAdminPort(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("the login has followed a redirect")
		}
	}))
	defer other.Close()
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(httpguard.ClusterHeader, "own")
		scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		if scheme != "" {
			w.Header().Set("Received", scheme)
			http.Redirect(w, r, other.URL, http.StatusFound)
		}
	}))
	defer admin.Close()
	base := strings.Replace(admin.URL, "127.0.0.1", "localhost", 1)
	for _, c := range []struct{ login, cluster, want string }{
		{"user=a pass=b", "own", "Basic"}, {tokenKey + "=t", "own", "Bearer"}, {"user=a pass=b", "other", ""}, {tokenKey + "=t", "", ""},
	} {
		config, err := Load("", strings.Fields(c.login))
		if err != nil {
			t.Fatal(err)
		}
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/lag", http.NoBody)
		response, err := config.ForAdmin(t.Context(), base, c.cluster).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if got := response.Header.Get("Received"); got != c.want {
			t.Errorf("%+v: the port has received %q", c, got)
		}
	}
}
