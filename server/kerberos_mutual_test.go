package server

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"ringlog/frontend/security"
	"ringlog/internal/auth/jaas"
	"ringlog/test/kit/kerberostest"
)

// loadKerberosConfig takes settings and KAFKA_ variables, separated by spaces.
func loadKerberosConfig(t *testing.T, settings string) (Config, error) {
	sources := Sources{Environment: []string{"KRB5_CONFIG=" + kerberostest.WriteFile(t, kerberostest.Config)}, Overrides: []string{
		"log.dirs=" + t.TempDir(), "admin-addr=off", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=GSSAPI",
		fmt.Sprintf("sasl.jaas.config=%s required useKeyTab=true keyTab=%q principal=%q;", jaas.KerberosModule, kerberostest.WriteFile(t, kerberostest.Keytab(t, 1)), kerberostest.Service),
	}}
	for setting := range strings.FieldsSeq(settings) {
		if strings.HasPrefix(setting, "KAFKA_") {
			sources.Environment = append(sources.Environment, setting)
		} else {
			sources.Overrides = append(sources.Overrides, setting)
		}
	}
	config, err := sources.Load()
	config.EnsureDefaults()
	return config, err
}

func TestKerberosWithoutTLSNeedsChoice(t *testing.T) {
	const (
		mutual     = " " + security.KerberosMutual
		remote     = "listeners=SASL_PLAINTEXT://192.0.2.1:9092"
		unset      = "listener SASL_PLAINTEXT: GSSAPI without TLS"
		controller = "process.roles=controller node.id=1 controller.listener.names=C listener.security.protocol.map=C:SASL_PLAINTEXT,PEER:PLAINTEXT " +
			"listeners=C://192.0.2.1:9093 controller.quorum.voters=1@192.0.2.1:9093"
	)
	for _, test := range []struct {
		settings, fault, warning string
		exposed                  bool
	}{
		{settings: "", exposed: true},
		{settings: "http-addr=192.0.2.1:8080", exposed: true},
		{settings: "listeners=SASL_PLAINTEXT://localhost:9092", exposed: true},
		{settings: remote, fault: unset},
		{settings: "advertised.listeners=SASL_PLAINTEXT://192.0.2.1:9092", fault: unset},
		{settings: "listeners=SASL_PLAINTEXT://:9092 advertised.listeners=SASL_PLAINTEXT://localhost:9092", fault: unset},
		{settings: remote + " sasl.enabled.mechanisms=PLAIN listener.name.sasl_plaintext.sasl.enabled.mechanisms=gssapi", fault: unset},
		{settings: "native-addr=192.0.2.1:9094", fault: "listener NATIVE: GSSAPI without TLS"},
		{settings: "native-addr=127.0.0.1:9094 native-advertised-addr=192.0.2.1:9094", fault: "listener NATIVE: GSSAPI without TLS"},
		{settings: remote + mutual + "=", fault: unset},
		{settings: remote + mutual + "=flase", fault: "use true or false"},
		{settings: remote + mutual + "=false listener.name.sasl_plaintext." + security.KerberosMutual + "=true", fault: "cannot be limited"},
		{settings: "KAFKA_LISTENER_NAME_A_RINGLOG_KERBEROS_MUTUAL_ONLY=true", fault: "cannot be limited"},
		{settings: remote + mutual + "=TRUE"},
		{settings: remote + mutual + "=false", warning: "listener SASL_PLAINTEXT has no TLS", exposed: true},
		{settings: controller, warning: "it rejects Kerberos logins"},
		{settings: controller + mutual + "=true"},
		{settings: controller + mutual + "=false", warning: "listener C has no TLS", exposed: true},
	} {
		config, loadErr := loadKerberosConfig(t, test.settings)
		r, err := config.resolve()
		if err = errors.Join(loadErr, err); err != nil || test.fault != "" {
			if test.fault == "" || !strings.Contains(fmt.Sprint(err), test.fault) {
				t.Errorf("%s: %v, want %q", test.settings, err, test.fault)
			}
			continue
		}
		warnings := fmt.Sprint(r.warnings(t.Context()))
		if exposed := len(r.exposedKerberosPorts()) > 0; exposed != test.exposed || !strings.Contains(warnings, test.warning) || strings.Contains(warnings, security.KerberosMutual) != (test.warning != "") {
			t.Errorf("%s: exposed: %t; warnings: %s", test.settings, exposed, warnings)
		}
	}
}

func TestKerberosWithoutChoiceWritesNothing(t *testing.T) {
	config, _ := loadKerberosConfig(t, "")
	config.AdvertisedAddr = "SASL_PLAINTEXT://192.0.2.1:9092"
	s, err := Start(t.Context(), config)
	if err == nil {
		defer s.Shutdown(t.Context())
	}
	if files, _ := os.ReadDir(config.DataDir); !errors.Is(err, errMutualUnset) || len(files) > 0 {
		t.Errorf("%v; files: %v", err, files)
	}
}
