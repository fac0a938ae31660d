package server

import (
	"strings"
	"testing"
)

func TestPeerSettings(t *testing.T) {
	const kafka = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093 controller.listener.names=CONTROLLER advertised.listeners=PLAINTEXT://a:9092 "
	for settings, want := range map[string]string{
		"": "standalone",
		kafka + "controller.quorum.voters=1@localhost:9093":           "standalone",
		kafka + "controller.quorum.bootstrap.servers=localhost:9093":  "standalone",
		kafka + "controller.quorum.bootstrap.servers=a:9093":          "standalone",
		kafka + "controller.quorum.bootstrap.servers=b:9093":          ":9093 as a:9093",
		kafka + "controller.quorum.voters=1@x:9093,2@b:9093,3@c:9093": ":9093 as x:9093",
		"peers=a:1,b:1":                    "127.0.0.1:9093 as 127.0.0.1:9093",
		"peers=1@a:1,2@b:1":                "a:1 as a:1",
		"peers=1@a:1,1@b:1":                "duplicate node id",
		"peers=x@a:1":                      "not a node id",
		"peer-addr=127.0.0.1:9092":         "already a Kafka listener",
		"peer-addr=:1 peer-advertise=:1":   "wildcard",
		"peer-addr=a:1 peer-advertise=b:2": "a:1 as b:2",
	} {
		var config Config
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			if err := config.Set(name, value); err != nil {
				t.Fatal(err)
			}
		}
		config.EnsureDefaults()
		got := "standalone"
		if r, err := config.resolve(); err != nil {
			got = err.Error()
		} else if p := r.peering; p != nil {
			got = p.listen.String() + " as " + p.advertise(p.listen).String()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", settings, got, want)
		}
	}
}

func TestOnlyAnExplicitTimeoutEndsTheWaitForFounders(t *testing.T) {
	for timeout, want := range map[string]bool{"": true, "60000": false} {
		var config Config
		config.Cluster.Peers = "1@a:1,2@b:1,3@c:1"
		if timeout != "" {
			config.Broker = map[string]string{joinTimeoutSetting: timeout}
		}
		config.EnsureDefaults()
		r, err := config.resolve()
		if err != nil {
			t.Fatal(err)
		}
		if f := r.peering.founding; !f.Named || f.AwaitAbsent != want {
			t.Errorf("timeout %q: got %+v", timeout, f)
		}
	}
}
