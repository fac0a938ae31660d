package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestSettingsForAListenerThatDoesNotExist(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		mapped     = " listener.security.protocol.map="
		ports      = "http-addr=127.0.0.1:1 native-addr=127.0.0.1:2 "
		sasl       = "listeners=SASL_PLAINTEXT://127.0.0.1:3 "
		inside     = "listeners=IN://127.0.0.1:3 "
		voter      = "node.id=1 controller.listener.names=CONTROLLER controller.quorum.voters=1@127.0.0.1:4 "
		controller = voter + "process.roles=controller listeners=CONTROLLER://127.0.0.1:4 "
		stock      = "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:SSL"
		quiet      = "starts with []"
	)
	for settings, want := range map[string]string{
		ports + mapped + "HTPP:SASL_PLAINTEXT":                      "no listener is named HTPP, so HTTP would use PLAINTEXT",
		ports + mapped + "ADMIN:SASL_PLAINTEXT,htpt:SASL_PLAINTEXT": "write HTTP:SASL_PLAINTEXT",
		ports + sasl + mapped + "HTTPS:SASL_SSL":                    "HTTP would use SASL_PLAINTEXT",
		ports + mapped + "NATIV:SSL":                                "write NATIVE:SSL",
		mapped + "ADMNI:SASL_PLAINTEXT":                             "write ADMIN:SASL_PLAINTEXT",
		mapped + "PLAINTXT:SASL_PLAINTEXT":                          "write PLAINTEXT:SASL_PLAINTEXT",
		controller + mapped + "PER:SSL":                             "write PEER:SSL",
		controller + mapped + "CONTROLER:SSL":                       "write CONTROLLER:SSL",

		ports + mapped + "REST:SASL_SSL":                           "starts with [SASL_SSL does not apply to PLAINTEXT, NATIVE, HTTP]",
		ports + inside + mapped + "IN:PLAINTEXT,OUT:SASL_SSL":      "starts with [SASL_SSL does not apply to NATIVE, HTTP]",
		mapped + "CLIENT:SASL_PLAINTEXT":                           "starts with [SASL_PLAINTEXT does not apply to PLAINTEXT]",
		sasl + "listener.name.htpp.connections.max.reauth.ms=1000": "starts with [the limit applies to no session]",

		ports + sasl + "listener.name.htpp.sasl.enabled.mechanisms=PLAIN": "would have no effect",
		ports + "listener.name.htpp.ssl.client.auth=required":             "would have no effect",

		ports + mapped + stock:                                                             quiet,
		ports + mapped + "HTPP:PLAINTEXT":                                                  quiet,
		ports + sasl + mapped + "HTPP:SASL_PLAINTEXT":                                      quiet,
		ports + sasl + "listener.name.http.connections.max.reauth.ms=1000":                 quiet,
		mapped + "HTTP:SASL_SSL,NATIVE:SASL_SSL,PEER:SSL":                                  quiet,
		inside + mapped + "IN:PLAINTEXT,IN2:SSL,OUT:SASL_SSL":                              quiet,
		controller + mapped + "IN:SSL,OUT:SASL_SSL,HTTP:SSL":                               quiet,
		ports + inside + mapped + "IN:PLAINTEXT,HTTP2:SSL,HTTP:PLAINTEXT,NATIVE:PLAINTEXT": quiet,
	} {
		r, err := resolveSettings(settings)
		got := fmt.Sprint(err)
		if err == nil {
			var consequences []string
			for _, w := range r.warnings(t.Context()) {
				consequences = append(consequences, w.Consequence)
			}
			got = fmt.Sprint("starts with ", consequences)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", settings, got, want)
		}
	}
}

// The Kafka port serves the same records without a login, so one on the other ports would protect nothing.
func TestSecuredAdminPortIsNoModelForOtherPorts(t *testing.T) {
	r, err := resolveSettings("http-addr=127.0.0.1:1 native-addr=127.0.0.1:2 listener.security.protocol.map=ADMIN:SASL_PLAINTEXT")
	mustSucceed(t, err)
	for _, e := range r.clientEndpoints() {
		if e.protocol != plaintext {
			t.Errorf("%s uses %s", e.name, e.protocol)
		}
	}
}
