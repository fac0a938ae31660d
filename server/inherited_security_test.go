package server

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"ringlog/extension"
)

// listenerKind is a security protocol, with the value of ssl.client.auth for that listener.
type listenerKind struct{ protocol, clientAuth string }

func listenerKinds() (kinds []listenerKind) {
	for _, protocol := range securityProtocols {
		kinds = append(kinds, listenerKind{protocol, ""})
		if strings.HasSuffix(protocol, "SSL") {
			kinds = append(kinds, listenerKind{protocol, "requested"}, listenerKind{protocol, "required"})
		}
	}
	return kinds
}

// withEveryPort resolves a broker with the Kafka listeners A and B, and with every port that inherits its security.
func withEveryPort(t *testing.T, stores string, a, b listenerKind, mapped, settings string) *resolved {
	t.Helper()
	settings = "listeners=A://127.0.0.1:1,B://10.0.0.1:2 listener.security.protocol.map=A:" + a.protocol + ",B:" + b.protocol + mapped + " " + settings
	for name, kind := range map[string]listenerKind{"a": a, "b": b} {
		if strings.HasSuffix(kind.protocol, "SSL") {
			settings += " " + strings.ReplaceAll(stores, "ssl.", "listener.name."+name+".ssl.")
		}
		if kind.clientAuth != "" {
			settings += " listener.name." + name + ".ssl.client.auth=" + kind.clientAuth
		}
	}
	ports := 0
	for _, setting := range Settings() { // a frontend is off until it has an address
		if strings.HasSuffix(setting.Name, "-addr") && setting.Default == "off" {
			ports++
			settings += fmt.Sprintf(" %s=10.0.0.1:%d", setting.Name, 10+ports)
		}
	}
	custom := extension.Frontend{Name: "CUSTOM", Addr: "10.0.0.1:3", HTTP: func(http.ResponseWriter, *http.Request, extension.Session) {}}
	config := Config{Frontends: []extension.Frontend{custom}}
	mustSucceed(t, applySettings(&config, settings))
	config.EnsureDefaults()
	r, err := config.resolve()
	if err != nil {
		t.Fatalf("%v and %v: %v", a, b, err)
	}
	if got := len(r.clientEndpoints()) - len(r.listeners); got != ports+1 || ports < 2 {
		t.Fatalf("%d ports for %d settings and a custom frontend", got, ports)
	}
	return r
}

func TestAddedPortsAreAsStrictAsEveryKafkaListener(t *testing.T) {
	keystore, truststore := certificateSettings(t, 24*time.Hour)
	demands := map[string]func(*listenerConfig) bool{
		"encryption": func(e *listenerConfig) bool { return e.guard.TLS != nil },
		"a login":    func(e *listenerConfig) bool { return e.guard.Authenticates() },
		"both SASL and a certificate": func(e *listenerConfig) bool {
			return strings.HasPrefix(e.protocol, "SASL") && e.guard.RequiresCertificate()
		},
	}
	for _, a := range listenerKinds() {
		for _, b := range listenerKinds() {
			r := withEveryPort(t, keystore+truststore, a, b, "", "")
			for _, port := range r.clientEndpoints()[len(r.listeners):] {
				for demand, has := range demands {
					if want := has(r.listeners[0]) || has(r.listeners[1]); has(port) != want {
						t.Errorf("%v and %v: %s requires %s: %t", a, b, port.name, demand, !want)
					}
				}
			}
		}
	}
}

// The protocol map chooses a port's protocol, and says nothing about certificates.
func TestMappedPortIsAsStrictAsTheListenersOfItsProtocol(t *testing.T) {
	keystore, truststore := certificateSettings(t, 24*time.Hour)
	for _, other := range listenerKinds() {
		for _, strict := range []listenerKind{{"SSL", "required"}, {"SASL_SSL", "required"}} {
			for _, pair := range [][2]listenerKind{{other, strict}, {strict, other}} {
				r := withEveryPort(t, keystore+truststore, pair[0], pair[1], ",CUSTOM:"+strict.protocol, "")
				if port := r.added[len(r.added)-1].listenerConfig; port.protocol != strict.protocol || !port.guard.RequiresCertificate() {
					t.Errorf("%v: a port that is mapped to %s needs no certificate", pair, strict.protocol)
				}
			}
		}
	}
}

func TestAddedPortsKeepTheRestrictionsOfEveryKafkaListener(t *testing.T) {
	keystore, truststore := certificateSettings(t, 24*time.Hour)
	const plainUser = `org.apache.kafka.common.security.plain.PlainLoginModule;user_local="secret";`
	oldestVersion := func(e *listenerConfig) uint16 {
		config, err := e.guard.TLS.GetConfigForClient(new(tls.ClientHelloInfo))
		mustSucceed(t, err)
		return config.MinVersion
	}
	logIn := func(e *listenerConfig) (lifetime time.Duration, err error) {
		session := e.guard.NewHTTPSession("10.0.0.2:1", nil)
		err = session.Login(t.Context(), "local", "secret", "")
		return session.Remaining(), err
	}
	const plain = "connection.failed.authentication.delay.ms=0 sasl.enabled.mechanisms=PLAIN "
	for name, c := range map[string]struct {
		settings string
		holds    func(*listenerConfig) bool
	}{
		"TLS 1.3 on the first":  {"listener.name.a.ssl.enabled.protocols=TLSv1.3", func(e *listenerConfig) bool { return oldestVersion(e) == tls.VersionTLS13 }},
		"TLS 1.3 on the second": {"listener.name.b.ssl.enabled.protocols=TLSv1.3", func(e *listenerConfig) bool { return oldestVersion(e) == tls.VersionTLS13 }},
		"the port's own TLS versions": {
			"listener.name.b.ssl.enabled.protocols=TLSv1.3 listener.name.custom.ssl.enabled.protocols=TLSv1.2",
			func(e *listenerConfig) bool { return (oldestVersion(e) == tls.VersionTLS13) == (e.name != "CUSTOM") },
		},
		"the shortest session": {
			plain + "sasl.jaas.config=" + plainUser + " listener.name.a.connections.max.reauth.ms=3600000 listener.name.b.connections.max.reauth.ms=7200000",
			func(e *listenerConfig) bool {
				lifetime, err := logIn(e)
				return err == nil && lifetime > 0 && lifetime <= time.Hour
			},
		},
		"the only session limit": {
			plain + "sasl.jaas.config=" + plainUser + " listener.name.b.connections.max.reauth.ms=3600000",
			func(e *listenerConfig) bool {
				lifetime, err := logIn(e)
				return err == nil && lifetime > 0
			},
		},
		"a user of the loopback listener stays there": {
			plain + "listener.name.a.plain.sasl.jaas.config=" + plainUser,
			func(e *listenerConfig) bool {
				_, err := logIn(e)
				return err != nil
			},
		},
	} {
		r := withEveryPort(t, keystore+truststore, listenerKind{"SASL_SSL", ""}, listenerKind{"SASL_SSL", ""}, "", c.settings)
		r.authority.Image = finalizedImage
		for _, port := range r.clientEndpoints()[len(r.listeners):] {
			if !c.holds(port) {
				t.Errorf("%s: not so on %s", name, port.name)
			}
		}
	}
}

// Anyone can claim any name with an unsigned token, whatever else its listener requires.
func TestListenerWithUnsignedTokensIsNotTheModel(t *testing.T) {
	keystore, truststore := certificateSettings(t, 24*time.Hour)
	const settings = "listener.name.a.sasl.enabled.mechanisms=OAUTHBEARER listener.name.a.sasl.oauthbearer.allowed.algorithms=none " +
		"listener.name.b.sasl.enabled.mechanisms=SCRAM-SHA-256"
	r := withEveryPort(t, keystore+truststore, listenerKind{"SASL_SSL", "required"}, listenerKind{"SASL_SSL", ""}, "", settings)
	for _, port := range r.clientEndpoints() {
		if port.guard.AcceptsUnsigned() != (port.name == "A") {
			t.Errorf("%s accepts unsigned tokens: %t", port.name, port.guard.AcceptsUnsigned())
		}
	}
	if methods := r.newWeb("c", func() bool { return true }).Methods(); methods.Token || !methods.Password {
		t.Errorf("the console's login: %+v", methods)
	}
}

func TestAdminPortNeedsItsProtectionsOnlyWhileItIsExposed(t *testing.T) {
	keystore, truststore := certificateSettings(t, 24*time.Hour)
	const remote = "admin-addr=10.0.0.1:9644 admin-allow-remote=true "
	policyOf := func(settings string) securityPolicy {
		r, err := resolveSettings(settings)
		mustSucceed(t, err)
		return securityPolicy{keep: true, has: r.protections()}
	}
	for _, kind := range listenerKinds()[1:] {
		secured := remote + "listener.security.protocol.map=ADMIN:" + kind.protocol + " "
		if strings.HasSuffix(kind.protocol, "SSL") {
			secured += keystore + truststore + "listener.name.admin.ssl.client.auth=" + kind.clientAuth
		}
		record := policyOf(secured).advance(nil, nil)
		onlyTLS := kind.protocol == "SSL" && kind.clientAuth != "required"
		for next, starts := range map[string]bool{
			"":                        true,
			"admin-addr=off":          true,
			"admin-allow-remote=true": true,
			"admin-tls-proxy=true":    onlyTLS,
			"admin-public-url=http://console.example.com": false,
			remote: false,
		} {
			policy := policyOf(next)
			if err := policy.check(record, nil); (err == nil) != starts {
				t.Errorf("%v, then %q: %v", kind, next, err)
			} else if starts && policyOf(remote).check(policy.advance(record, nil), nil) == nil {
				t.Errorf("%v, then %q: the port can be exposed again without its protections", kind, next)
			}
		}
	}
}
