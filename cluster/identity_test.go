package cluster

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

// member returns node id of the cluster that threeVoters describes, at its recorded address.
func member(id int32) peer.Identity {
	return peer.Identity{ClusterID: "c", NodeID: id, Incarnation: uint32(id - 1), DirectoryID: [16]byte{byte(id)}, Address: fmt.Sprint("old", id), Run: 1,
		Level: int16(meta.LevelPeerMin)}
}

func threeVoters(t *testing.T) *meta.Image {
	commands := []meta.Command{meta.FormatCluster{ClusterID: "c"}}
	for id := int32(1); id <= 3; id++ {
		m := member(id)
		commands = append(commands, meta.JoinCluster{ID: id, DirectoryID: m.DirectoryID, PeerAddress: m.Address, Voters: 3},
			meta.ChangeMember{ID: id, Incarnation: m.Incarnation, Op: meta.MemberPromote})
	}
	image := meta.NewImage()
	for i, command := range commands {
		var err error
		if image, _, _, err = meta.Apply(image, uint64(i+1), command); err != nil {
			t.Fatal(err)
		}
	}
	return image
}

// see builds a sighting of a member from words that say how it differs from a listed one at its recorded address.
func see(id int32, differences string) sighting {
	s := sighting{Identity: member(id), listed: true}
	for word := range strings.FieldsSeq(differences) {
		switch word {
		case "moved":
			s.Address, s.Run = fmt.Sprint("new", id), 2
		case "rerun":
			s.Run = 3
		case "released":
			s.Run = 0
		case "unlisted":
			s.listed = false
		case "serving":
			s.HasQuorum = true
		case "foreign":
			s.Generation, s.Run = [16]byte{9}, 4
		case "retired":
			s.Incarnation, s.DirectoryID = 0, [16]byte{99}
		case "empty":
			s.ClusterID, s.DirectoryID = "", [16]byte{byte(50 + id)}
		default:
			panic(word)
		}
	}
	s.dialed = s.Address
	return s
}

func expect(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestStartupCheck(t *testing.T) {
	image := threeVoters(t)
	for _, c := range []struct {
		name, self string
		seen       []sighting
		want       string
	}{
		{"restart", "", []sighting{see(1, ""), see(2, "serving")}, ""},
		{"copy", "moved", []sighting{see(1, "unlisted")}, "recover --copy"},
		{"copy that advertises the address of an older release", "", []sighting{see(1, "released")}, "recover --copy"},
		{"copy whose original is down", "moved", []sighting{see(2, "unlisted"), see(3, "unlisted")}, "recover --copy"},
		{"copy beside another copy", "moved", []sighting{see(2, "moved"), see(2, "unlisted"), see(3, "")}, "recover --copy"},
		{"move of one node", "moved", []sighting{see(2, "unlisted"), see(3, "")}, ""},
		{"move of all nodes", "moved", []sighting{see(2, "moved"), see(3, "moved")}, ""},
		{"move of all nodes to each other's addresses", "moved", []sighting{see(2, "moved"), see(3, "moved"), see(2, "moved unlisted"), see(3, "moved unlisted")}, ""},
		{"recovered copy", "moved", []sighting{see(1, "foreign serving"), see(2, "foreign unlisted")}, ""},
		{"left behind", "", []sighting{see(2, ""), see(3, "foreign serving")}, "recover --join"},
		{"other generation without a quorum", "", []sighting{see(2, "foreign"), see(3, "foreign")}, ""},
		{"both generations serve", "", []sighting{see(2, "serving"), see(3, "foreign serving")}, ""},
		{"former voters serve elsewhere", "", []sighting{see(2, "moved foreign retired serving"), see(4, "foreign serving")}, ""},
	} {
		expect(t, c.name, view{see(1, c.self).Identity, image, c.seen}.check(), c.want)
	}
}

func TestChooseMembers(t *testing.T) {
	self := see(1, "empty").Identity
	members, err := chooseMembers(self, "", []sighting{see(1, "foreign"), see(2, "foreign"), see(3, "serving")})
	if err != nil || len(members) != 1 || members[0].NodeID != 3 {
		t.Errorf("got %v, %v; want only the generation with a quorum", members, err)
	}
	_, err = chooseMembers(self, "", []sighting{see(2, "foreign serving"), see(3, "serving")})
	expect(t, "two quorums", err, "different generations")
	_, err = chooseMembers(member(1), "c", []sighting{see(1, "rerun"), see(2, "serving")})
	expect(t, "a copy rejoins", err, "recover --copy")
}

func TestSeedsMustBeDistinctNodes(t *testing.T) {
	at := func(seed string, id int32) sighting { return sighting{Identity: member(id), dialed: seed} }
	var c candidacy
	expect(t, "distinct", c.observe(0, []sighting{at("a", 1), at("b", 2)}), "")
	expect(t, "changed", c.observe(1, []sighting{at("a", 1), at("b", 3)}), "several nodes")
	expect(t, "not yet stable", c.observe(listenPeriod, []sighting{at("a", 1), at("b", 3)}), "several nodes")
	expect(t, "stable", c.observe(listenPeriod+1, []sighting{at("a", 1), at("b", 3)}), "")
	expect(t, "aliases", new(candidacy).observe(0, []sighting{at("a", 1), at("b", 1)}), "both lead to node 1")
}

func TestSeedResolution(t *testing.T) {
	parse := func(list string) (addresses []netip.Addr) {
		for text := range strings.FieldsSeq(list) {
			addresses = append(addresses, netip.MustParseAddr(text))
		}
		return addresses
	}
	for _, c := range []struct {
		name, addresses string
		samePort, known bool
		want            string
	}{
		{"own host name", "10.0.0.1 10.1.0.1", true, false, ""},
		{"localhost", "127.0.0.1 ::1", true, false, ""},
		{"local proxy", "127.0.0.1", false, false, "not its address"},
		{"virtual address", "10.9.0.1", true, false, "not its address"},
		{"advertised NAT address", "192.0.2.1 2001:db8::1", false, true, ""},
		{"advertised name that does not resolve yet", "", true, true, ""},
		{"name of three hosts", "10.0.0.1 10.0.0.2 10.0.0.3", true, false, "several hosts"},
		{"advertised name of three hosts", "10.0.0.1 10.0.0.2 10.0.0.3", true, true, "several hosts"},
	} {
		r := resolution{seed: "name:9093", addresses: parse(c.addresses), local: parse("10.0.0.1 10.1.0.1"), samePort: c.samePort}
		expect(t, c.name, r.checkOwn(c.known), c.want)
	}
}
