package doctor

import (
	"fmt"
	"net/netip"
	"strings"
)

// hostOf cuts the port off an address; brackets of IPv6 too.
func hostOf(address string) string {
	if at := strings.LastIndexByte(address, ':'); at >= 0 {
		address = address[:at]
	}
	return strings.Trim(address, "[]")
}

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// examineCongestion never warns, because the algorithms reach the same throughput in the NIC lab.
func examineCongestion(f *Facts, l *list) {
	switch n := &f.Network; {
	case n.Congestion == "":
	case strings.HasPrefix(n.Congestion, "bbr") && n.Qdisc != "" && n.Qdisc != "fq":
		l.ok("tcp", "%s with the default qdisc %s: without fq it paces with a timer for each socket, so measure CPU costs for ringlog plan under the same settings", n.Congestion, n.Qdisc)
	default:
		l.ok("tcp", "congestion control %s", n.Congestion)
	}
}

func examineListener(f *Facts, l *list) {
	const check = "listener"
	switch n, at := &f.Network, f.Config.Listen; {
	case at == "":
	case n.ListenFree == Yes:
		l.ok(check, "%s is free", at)
	case n.ListenFree == No && f.Directory.Holder != "" && !anotherListens(f):
		l.ok(check, "%s and the data directory are both in use: a broker runs", at)
	case f.holderUnknown(): // the broker itself may listen there
	case f.mayBeNamedBroker():
		l.ok(check, "%s is in use, as expected if the broker at %s runs here; pass its settings to check them too", at, f.Broker.Asked)
	case n.ListenFree == No && f.Broker.Refusal == "" && f.Broker.Asked == orElse(f.Config.Advertised, at):
		l.fail(check, "cannot listen on "+at+": "+n.ListenError+", and a broker responds at "+f.Broker.Asked, "another broker does not start with these settings",
			"to check the running broker, pass its settings (--config, --data-dir), or only --brokers; to start another, choose a free address with --kafka-addr, or stop that process (ss -ltnp)")
	case n.ListenFree == No:
		l.fail(check, "cannot listen on "+at+": "+n.ListenError, "the broker does not start",
			"stop the process that listens there (ss -ltnp), or choose another address with --kafka-addr")
	}
}

// anotherListens: who answers where a broker with these settings would is not the one that uses the data directory.
func anotherListens(f *Facts) bool {
	return f.Broker.HasDirectory == No && f.Broker.Asked == orElse(f.Config.Advertised, f.Config.Listen)
}

func examineAdvertised(f *Facts, l *list) {
	const check = "advertised"
	n, c := &f.Network, &f.Config
	if c.Listen == "" {
		return
	}
	address := orElse(c.Advertised, c.Listen)
	host := hostOf(address)
	const do = "set advertised-addr (Kafka: advertised.listeners) to a name and port under which clients reach this machine"
	switch {
	case n.AdvertisedError != "":
		l.fail(check, address+" cannot be resolved: "+n.AdvertisedError, "clients bootstrap, receive this address, and then time out", do)
	case c.Advertised != "" && isLoopback(host) && !isLoopback(hostOf(c.Listen)):
		l.warn(check, "the broker listens at "+c.Listen+" and tells clients to use "+address,
			"remote clients bootstrap, are directed to their own host, and then time out", do)
	case isLoopback(host):
		l.ok(check, "%s: clients on this machine only", address)
	case len(n.AdvertisedHosts) > 0:
		l.ok(check, "%s is %s", address, strings.Join(n.AdvertisedHosts, ", "))
	}
}

// The cause and remedy of a timeout at a port that accepts connections.
const (
	timeoutWhy = "the link is slow, or the broker is overloaded or hangs; TLS and SASL take several round trips before the first request"
	timeoutDo  = "run doctor again with a longer --timeout, such as 30s; if that times out too, check the broker's log"
)

func examineBroker(f *Facts, l *list) {
	const check = "broker"
	switch b := &f.Broker; {
	case b.Skipped != "" && b.Healthy == Unknown:
		l.warn(check, "process "+f.Directory.Holder+" uses the data directory, but its health is unknown and its listener needs TLS or SASL",
			"a broker that hangs would look the same", "pass a client's settings with --command-config or -X")
		l.withoutResult()
	case b.Skipped != "":
		l.ok(check, "not checked as a client: %s", b.Skipped)
		l.withoutResult()
	case b.Asked == "":
	case b.TimedOut && (b.Named || f.Directory.Holder != ""):
		l.fail(check, b.Asked+" accepts connections, but the request timed out", timeoutWhy, timeoutDo)
	case b.Refusal != "" && f.Directory.Holder != "" && f.Network.ListenFree != Yes: // else data-dir has said that it is elsewhere
		l.fail(check, "no response from "+b.Asked+": "+b.Refusal+", although process "+f.Directory.Holder+" uses the data directory",
			"clients cannot reach the broker there, or it is still starting", "check its log and kafka-addr; use --brokers for another address")
	case b.Refusal != "" && b.Named:
		l.fail(check, "no response from "+b.Asked+": "+b.Refusal, "clients cannot reach a broker at this address either",
			"start it (ringlog serve), or name the address where it listens: --brokers host:port")
	case f.NoBroker():
		l.ok(check, "no broker runs: no response from %s (%s)", b.Asked, b.Refusal)
	case b.Refusal != "":
		l.ok(check, "no response from %s (%s), so the running broker was not checked", b.Asked, b.Refusal)
		l.withoutResult()
	default:
		l.ok(check, "%d broker(s) in the cluster that answers at %s", len(b.Members), b.Asked)
	}
}

func examineMembers(f *Facts, l *list) {
	const check = "metadata"
	for _, m := range f.Broker.Members {
		seen := fmt.Sprintf("broker %d tells clients to use %s", m.ID, m.Address)
		const do = "set advertised-addr on that broker to a name and port under which its clients reach it; a port that is forwarded has to be the same on both sides"
		switch {
		case m.TimedOut:
			l.fail(check, seen+", which accepts connections, but the request timed out", timeoutWhy, timeoutDo)
		case m.Refusal != "":
			l.fail(check, seen+", which cannot be reached from here: "+m.Refusal,
				"clients here bootstrap, receive this address, and then time out", do)
		case m.AnsweredAs >= 0 && m.AnsweredAs != m.ID:
			l.fail(check, fmt.Sprintf("%s, where broker %d answers", seen, m.AnsweredAs),
				"requests reach the wrong broker and always fail with NOT_LEADER_OR_FOLLOWER", do)
		case m.Told != "" && m.Told != m.Address:
			l.fail(check, seen+", where it tells them to use "+m.Told, "clients are redirected between addresses",
				"one address is stale: restart the broker, and check for a duplicate node-id")
		default:
			l.ok(check, "%s, and answers there with the same address", seen)
		}
	}
}

func examineControllers(f *Facts, l *list) {
	const check = "controllers"
	for _, c := range f.Broker.Controllers {
		if c.Up {
			l.ok(check, "controller %d is up at %s", c.ID, c.Address)
			continue
		}
		l.warn(check, fmt.Sprintf("controller %d at %s is down or unreachable", c.ID, c.Address), "without a majority of the voters, metadata and partition leaders cannot change",
			"if it still runs, check its network and disk, and otherwise start it; if its disk is lost, start it with an empty data directory")
	}
}

func examineHealth(f *Facts, l *list) {
	const check = "health"
	b, before := &f.Broker, len(*l)
	if b.DamagedRanges > 0 {
		l.fail(check, fmt.Sprintf("%s says that %d stored range(s) are damaged and not served", b.HealthAddress, b.DamagedRanges),
			"consumers that reach these records stop there; all other records are served",
			"ringlog dump --verify --live lists the offsets; move consumers past them, and check the disk and its cables")
	}
	if b.Healthy == No {
		l.fail(check, b.HealthAddress+" says: "+b.Health, "the broker is degraded",
			"the first error in its log names the partition and the cause; ringlog dump --verify --live checks the stored data")
	}
	for _, p := range b.Problems {
		if p.Critical {
			l.fail(check, p.Summary, "records are unavailable or at risk ("+p.Kind+")", p.Advice)
		} else {
			l.warn(check, p.Summary, "it needs attention before it affects clients ("+p.Kind+")", p.Advice)
		}
	}
	if b.Healthy == Yes && len(*l) == before {
		l.ok(check, "%s says: %s", b.HealthAddress, b.Health)
	}
}

func examinePartitions(f *Facts, l *list) {
	const check = "partitions"
	b := &f.Broker
	if b.Asked == "" || b.Refusal != "" {
		return
	}
	before := len(*l)
	if b.Controller < 0 {
		l.fail(check, "the cluster has no controller", "no topic can be created, changed or deleted", "check the logs of the quorum voters")
	}
	if b.Leaderless > 0 {
		l.fail(check, fmt.Sprintf("%d of %d partitions have no leader", b.Leaderless, b.Partitions), "they are unavailable to producers and consumers",
			"ringlog topic describe TOPIC names them; their brokers' logs say why")
	}
	if b.Lagging > 0 {
		l.warn(check, fmt.Sprintf("%d of %d partitions have replicas that are not in sync", b.Lagging, b.Partitions), "one more failure may stop them",
			"see which brokers are down or behind: ringlog topic describe TOPIC")
	}
	if len(*l) == before {
		l.ok(check, "%d, all with a leader and all replicas in sync", b.Partitions)
	}
}

func examinePeerCertificate(f *Facts, l *list) {
	const check = "peer-certificate"
	if seen := f.Config.PeerCertificateFault; seen != "" {
		l.fail(check, seen, "a broker that starts with it cannot join its cluster",
			"issue a certificate with the usages serverAuth and clientAuth that names the host of the peer address")
	}
	if seen := f.Config.PeerCertificateRisk; seen != "" {
		l.warn(check, seen, "brokers with the same trust store and clock reject it",
			"add the CA to every trust store and intermediate certificates to the key store, and check the clock")
	}
}
