package gather

import (
	"net"
	"strings"
	"testing"
)

func TestInterfacesForAnAddress(t *testing.T) {
	local := []interfaceAddress{{"eth0", net.ParseIP("192.0.2.1")}, {"eth1", net.ParseIP("2001:db8::1")}}
	for address, want := range map[string]string{"192.0.2.1": "eth0", "2001:db8::1": "eth1", "127.0.0.1": "", "198.51.100.1": "eth0 eth1"} {
		if got := strings.Join(interfacesFor([]net.IP{net.ParseIP(address)}, local), " "); got != want {
			t.Errorf("%s: got %q, want %q", address, got, want)
		}
	}
}
