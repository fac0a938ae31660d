package server

import "testing"

// Release 6d14751 starts with these, and serves clients on the first listener.
func TestMalformedAdvertisedHostIsOnlyAWarning(t *testing.T) {
	for host, warnings := range map[string]int{`"kafka"`: 2, "<public ip>": 2, " kafka": 0, "kafka": 0} {
		var r resolved
		r.AdvertisedAddr, r.Cluster.Peers = "INTERNAL://a:1,EXTERNAL://"+host+":2", "1@"+host+":3"
		listeners, err := parseListeners(r.AdvertisedAddr)
		peers, peersErr := parsePeers(r.Cluster.Peers)
		if len(listeners) != 2 || len(peers) != 1 || len(r.hostWarnings()) != warnings {
			t.Errorf("%s: %v, %v, %v", host, err, peersErr, r.hostWarnings())
		}
	}
}
