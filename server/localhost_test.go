package server

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestLocalhostIsLoopbackOnlyIfItResolvesSo(t *testing.T) {
	defer func() { resolveListenAddress = net.ResolveTCPAddr }()
	const unsigned = " sasl.enabled.mechanisms=GSSAPI,OAUTHBEARER ringlog.kerberos.mutual.only=true sasl.oauthbearer.allowed.algorithms=none"
	// The last address makes the lookup fail without DNS.
	for ip, loopback := range map[string]bool{"127.0.0.1": true, "[::1]": true, "192.0.2.1": false, "0.0.0.0": false, "[": false} {
		resolveListenAddress = func(network, at string) (*net.TCPAddr, error) {
			return net.ResolveTCPAddr(network, strings.Replace(at, "localhost", ip, 1))
		}
		for settings, fault := range map[string]string{
			"listeners=SASL_PLAINTEXT://localhost:9092":            errMutualUnset.Error(),
			"listeners=SASL_PLAINTEXT://localhost:9092" + unsigned: errUnsignedTokens.Error(),
			"native-addr=localhost:9094" + unsigned:                errUnsignedTokens.Error(),
			"peer-addr=localhost:9093 peers=1@localhost:9093":      "full access without authentication",
			"advertised.listeners=SASL_PLAINTEXT://localhost:9092": "",
		} {
			config, err := loadKerberosConfig(t, settings)
			if err == nil {
				_, err = config.resolve()
			}
			if (err == nil) != (loopback || fault == "") || err != nil && !strings.Contains(fmt.Sprint(err), fault) {
				t.Errorf("localhost is %s, %s: %v", ip, settings, err)
			}
		}
		if r := (&resolved{Config: Config{AdminAddr: "localhost:1", AdminAllowRemote: true}}); r.adminIsExposed() == loopback {
			t.Errorf("localhost is %s: the admin port is exposed: %t", ip, loopback)
		}
	}
}
