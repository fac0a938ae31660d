package opstest

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
)

const browser = "|User-Agent=Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0"

// expectStatus sends requests of the form "PATH|NAME=VALUE|...". The name Password stands for Basic authentication as admin.
func expectStatus(t *testing.T, broker *ringlogtest.Broker, cases map[string]int) {
	t.Helper()
	for text, want := range cases {
		parts := strings.Split(text, "|")
		request, err := http.NewRequest("GET", "http://"+broker.AdminAddress+parts[0], nil)
		must(t, err)
		for _, header := range parts[1:] {
			if name, value, _ := strings.Cut(header, "="); name == "Password" {
				request.SetBasicAuth("admin", value)
			} else {
				request.Header.Set(name, value)
			}
		}
		request.Host, request.Close = cmp.Or(request.Header.Get("Host"), request.Host), true
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("%s: %d, want %d", text, response.StatusCode, want)
		}
	}
}

func startWithSASL(t *testing.T, flags ...string) *ringlogtest.Broker {
	t.Parallel()
	return ringlogtest.Start(t, ringlogtest.Options{Flags: append(flags, "--bootstrap-user", "admin:secret",
		"--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT")})
}

func TestAdminPortIsStrictWithBrowsersOnly(t *testing.T) {
	broker := startWithSASL(t, "--admin-allow-remote")
	expectStatus(t, broker, map[string]int{
		"/metrics|Host=ringlog.service": 200, "/v1/topics": 401, "/v1/topics|Password=secret": 200, "/livez" + browser: 200,
		"/v1/topics|Host=rebound.example" + browser:                           421,
		"/v1/topics" + browser:                                                401,
		"/v1/topics|Password=secret" + browser:                                200,
		"/v1/tier-verify|Password=secret|Sec-Fetch-Site=cross-site" + browser: 403,
		"/v1/tier-verify|Password=secret" + browser:                           403,
		"/v1/tier-verify|Password=secret":                                     400,
	})
}

func TestAdminStrictCoversScrapers(t *testing.T) {
	expectStatus(t, startWithSASL(t, "--admin-allow-remote", "--admin-strict", "--admin-hosts", "ringlog.service"), map[string]int{
		"/metrics": 401, "/livez": 200, "/metrics|Password=secret|Host=ringlog.service": 200, "/metrics|Password=secret|Host=other.service": 421,
	})
}

func TestReboundPageCannotTestPasswords(t *testing.T) {
	broker := startWithSASL(t, "--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "--set", "super.users=User:admin")
	expectStatus(t, broker, map[string]int{
		"/metrics|Host=rebound.example|Password=secret": 421, "/metrics|Host=rebound.example|Password=guess": 421, "/metrics|Password=secret": 200,
	})
}

func TestIdleConnectionsDoNotBlockProbes(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	for range 64 * 3 { // without eviction each 64 of them hold the port for a minute
		conn, err := net.Dial("tcp", broker.AdminAddress)
		must(t, err)
		defer conn.Close()
		fmt.Fprint(conn, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
	}
	response, err := (&http.Client{Timeout: 50 * time.Second}).Get("http://" + broker.AdminAddress + "/livez")
	must(t, err)
	response.Body.Close()
}

func TestLagNamesAKilledBroker(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	awaitProbe(t, s.Nodes[0], "/v1/lag?cluster=true", 200, `{"groups":[]}`)
	s.Nodes[2].Kill()
	for _, n := range s.Nodes[:2] {
		must(t, checkProbe(n, "/v1/lag?cluster=true", 200, `{"node":3,"reason":"`))
	}
	s.eventually("lag --interval 10ms --admin "+s.Nodes[0].Admin, "may be missing: broker 3 is ")
}
