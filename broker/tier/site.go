package tier

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"path"

	"ringlog/meta"
)

// site is where a broker runs, as hashes. address is 0 for loopback, and machine if it is unknown.
type site struct{ name, address, port, machine uint32 }

const siteName = "%08x-%08x-%08x-%08x"

func siteOf(hostName, machine string, self *meta.Broker) site {
	hash := func(text string) uint32 { return crc32.Checksum([]byte(text), castagnoli) }
	address := self.Host
	if ip, _ := netip.ParseAddr(address); ip.IsLoopback() || address == "localhost" {
		address = ""
	}
	return site{hash(hostName), hash(address), uint32(self.Port), hash(machine)}
}

func (s site) String() string { return fmt.Sprintf(siteName, s.name, s.address, s.port, s.machine) }

func parseSite(key string) (s site, ok bool) {
	_, err := fmt.Sscanf(path.Base(key), "site-%d-"+siteName, new(int32), &s.name, &s.address, &s.port, &s.machine)
	return s, err == nil
}

// suggestsClone reports whether a volume that was last used at another site is probably a clone. A reboot or a
// rescheduled container keeps the port, and the host name or the address, because clients must find the broker again.
func (s site) suggestsClone(before site) bool {
	otherMachine := s.machine != before.machine && s.machine != 0 && before.machine != 0
	return s.port != before.port || s.name != before.name && (s.address != before.address || s.address == 0 && otherMachine)
}
