package ending

import (
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/perf"
	"ringlog/perf/wiretap"
)

// Kind is the stable name of a cause.
type Kind string

// The kinds. Rejected is any other error response, and Other anything else.
const (
	Interrupted     Kind = "interrupted"
	DiskFull        Kind = "disk-full"
	StorageError    Kind = "storage-error"
	TooFewReplicas  Kind = "too-few-replicas"
	TooLarge        Kind = "too-large"
	TopicDeleted    Kind = "topic-deleted"
	NotAuthorized   Kind = "not-authorized"
	LoginFailed     Kind = "login-failed"
	Handshake       Kind = "handshake-failed"
	Quota           Kind = "quota"
	ConnectionLimit Kind = "connection-limit"
	BrokerLost      Kind = "broker-lost"
	NoResponse      Kind = "no-response"
	GeneratorLimit  Kind = "generator-limit"
	Rejected        Kind = "rejected"
	Other           Kind = "other"
)

const (
	leaderLost    = "a partition lost or changed its leader"
	quotaNext     = "Raise or delete the quota (`ringlog quota list`), or lower --rate."
	handshakeNext = "Check that the address and the TLS and SASL settings (--command-config, -X) match the listener, and that it is below max.connections."
)

// causes are the errors that explain themselves. A Kafka error also stands for the native one with its code.
var causes = []struct {
	errs        []error
	kind        Kind
	cause, next string
}{
	{[]error{syscall.EMFILE, syscall.ENFILE}, GeneratorLimit, "the generator ran out of file descriptors",
		"Raise `ulimit -n` on this host, or open fewer connections."},
	{[]error{syscall.EADDRNOTAVAIL}, GeneratorLimit, "the generator ran out of local ports",
		"Widen net.ipv4.ip_local_port_range, or open fewer connections."},
	{[]error{kerr.KafkaStorageError}, StorageError, "a broker's disk is full or has failed",
		"Read the broker's log, and run `ringlog doctor` on its host."},
	{[]error{kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend}, TooFewReplicas, "fewer replicas are in sync than min.insync.replicas requires",
		"Bring the missing brokers back (`ringlog cluster status`), or lower min.insync.replicas."},
	{[]error{kerr.MessageTooLarge, kerr.RecordListTooLarge}, TooLarge, "a batch is larger than the topic accepts",
		"Lower --record-bytes or --batch-bytes, or raise the topic's max.message.bytes."},
	{[]error{kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.IllegalSaslState}, LoginFailed, "a broker rejected the login",
		"Check the user, password and SASL mechanism (--command-config, -X)."},
	{[]error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed}, NotAuthorized, "this user is not authorized",
		"Check `ringlog acl list`. perf run needs create, write, read and delete on topics, and read and delete on groups, with the prefix perf-."},
	{[]error{kerr.ThrottlingQuotaExceeded}, Quota, "a quota limits the creation of partitions",
		"Raise controller_mutation_rate (`ringlog quota list`), or use fewer partitions."},
	{[]error{kerr.UnknownTopicOrPartition, kerr.UnknownTopicID}, TopicDeleted, "the topic was deleted or does not exist",
		"Check `ringlog topic list`, and that nothing deletes the topic during the run."},
	{[]error{kerr.OffsetOutOfRange}, Rejected, "a consumer's offset is not in the log",
		"If retention overtook the consumers, raise it or lower --rate. For perf consume, --from -2 starts at the earliest offset."},
}

func byError(err error) (e Ending, named bool) {
	if errors.Is(err, perf.ErrNotStored) {
		return Ending{Kind: Rejected, Cause: strings.TrimPrefix(err.Error(), "perf: "),
			Next: "With acks none, a broker cannot report why it rejects a batch. Repeat the run with acks all, or read its log."}, true
	}
	for _, c := range causes {
		i := slices.IndexFunc(c.errs, func(known error) bool { return matches(err, known) })
		if i < 0 {
			continue
		}
		e = Ending{Kind: c.kind, Cause: c.cause, Next: c.next}
		if c.kind == StorageError && (strings.Contains(err.Error(), "no space left") || strings.Contains(err.Error(), "quota exceeded")) {
			e = Ending{Kind: DiskFull, Cause: "a broker's disk is full",
				Next: "Free space on it, or store less: shorten --duration or, in perf run, lower --set retention_bytes=N."}
		}
		if code, ok := errors.AsType[*kerr.Error](c.errs[i]); ok && errors.Is(err, code) {
			e.Cause += " (" + code.Message + ")"
		}
		return e, true
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if _, plaintext := errors.AsType[tls.RecordHeaderError](err); untrusted || plaintext {
		return Ending{Kind: Handshake, Cause: "the TLS handshake failed (" + err.Error() + ")", Next: handshakeNext}, true
	}
	return e, false
}

func matches(err, known error) bool {
	code, ok := errors.AsType[*kerr.Error](known)
	return errors.Is(err, known) || ok && errors.Is(err, wire.Code(code.Code))
}

// unlisted is the ending of an error that is not among the causes.
func unlisted(err error) Ending {
	e := Ending{Kind: Rejected, Cause: strings.TrimPrefix(strings.ReplaceAll(err.Error(), "\n", "; "), "perf: "), Next: "Read the brokers' logs."}
	response, isResponse := errors.AsType[*client.Error](err)
	switch {
	case matches(err, kerr.NotLeaderForPartition):
		e.Cause = leaderLost
		e.Next = "Check `ringlog cluster status`. The raw driver does not follow a leader change; perf run --protocol kafka does."
	case isResponse && response.Message == "":
		e.Cause = "a broker rejected requests (" + kerr.TypedErrorForCode(response.Code).Message + ")"
	case errors.Is(err, client.ErrCorrupt), !isResponse && !errors.Is(err, perf.ErrReplies):
		e.Kind, e.Next = Other, ""
	}
	return e
}

func lost(address string) Ending {
	return Ending{Kind: BrokerLost, Cause: "the broker at " + address + " stopped or dropped its connections",
		Next: "Read its log, and restart it if it is down."}
}

func turnedAway(address string, tap *wiretap.Tap) Ending {
	if !tap.Responded(address) {
		return Ending{Kind: Handshake, Cause: "the broker at " + address + " closed every connection without a response", Next: handshakeNext}
	}
	return Ending{Kind: ConnectionLimit, Cause: "the broker at " + address + " accepted some connections and closed further ones, as it does at a connection limit",
		Next: "Raise its max.connections or max.connections.per.ip, or use fewer producers, consumers or --connections."}
}
