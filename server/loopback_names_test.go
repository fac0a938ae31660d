package server

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

type hostsFile map[string]string

func (h hostsFile) LookupNetIP(_ context.Context, _, host string) (all []netip.Addr, _ error) {
	for ip := range strings.FieldsSeq(h[host]) {
		all = append(all, netip.MustParseAddr(ip))
	}
	return all, nil
}

func resolveOverrides(t *testing.T, settings string) *resolved {
	t.Helper()
	config, err := Sources{Overrides: strings.Fields(settings)}.Load()
	if err != nil {
		t.Fatalf("%s: %v", settings, err)
	}
	r, err := config.resolve()
	if err != nil {
		t.Fatalf("%s: %v", settings, err)
	}
	return r
}

func TestNamesThatResolveToLoopback(t *testing.T) {
	t.Chdir(t.TempDir())
	hosts := hostsFile{"log1": "2001:db8::1 127.0.1.1", "log2": "192.0.2.2", "alias": "127.0.0.1", "localhost": "127.0.0.1"}
	const peers = " peers=1@log1:9093,2@log2:9093"
	for settings, want := range map[string]string{
		"listeners=log1:9092" + peers:                             "peer-addr:true listeners:true ",
		"node.id=4 peer-addr=log1:9093 peers=2@log2:9093":         "peer-addr:true ",
		"listeners=log1:9092 native-addr=log1:1 http-addr=log1:2": "listeners:false native-addr:false http-addr:false ",
		"admin-addr=log1:1 admin-allow-remote=true":               "admin-addr:false ",

		"listeners=0.0.0.0:9092 advertised.listeners=log1:9092 peer-addr=0.0.0.0:9093" + peers: "",
		"node.id=2 listeners=log2:9092" + peers:                                                "",
		"listeners=log1:9092 peers=1@log1:9093,2@alias:9094":                                   "",
		"listeners=localhost:9092":                                                             "",
	} {
		got := ""
		for _, w := range resolveOverrides(t, settings).loopbackNameWarnings(t.Context(), hosts) {
			got += fmt.Sprintf("%s:%t ", w.Setting, w.Severe)
			requireParts(t, w.Problem, "log1", "127.0.1.1")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

func TestPeersInKafkaForms(t *testing.T) {
	t.Chdir(t.TempDir())
	for prefix, warnings := range map[string]int{"": 0, "CONTROLLER://": 0, "SSL://": 1, "sasl_plaintext://": 1} {
		r := resolveOverrides(t, "listeners=PLAINTEXT://::1:9092 peers=1@"+prefix+"::1:9093,2@127.1:9094")
		if got := fmt.Sprint(r.listen, r.peering.seeds); got != "[::1]:9092 [[::1]:9093 127.0.0.1:9094]" || len(r.hostWarnings()) != warnings {
			t.Errorf("%q: %s, %v", prefix, got, r.hostWarnings())
		}
	}
}
