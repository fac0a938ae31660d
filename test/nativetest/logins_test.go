package nativetest

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

// startWithPasswords returns a fixture whose broker needs a login, and ends each session after that long.
func startWithPasswords(t *testing.T, session time.Duration) *fixture {
	options := quickGroups()
	options.Logger = slog.New(slog.DiscardHandler)
	options.Settings["listener.security.protocol.map"] = "PLAINTEXT:SASL_PLAINTEXT"
	options.Settings["sasl.enabled.mechanisms"] = "PLAIN"
	options.Settings["sasl.jaas.config"] = `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret" user_bob="secret";`
	options.Settings["connections.max.reauth.ms"] = strconv.FormatInt(session.Milliseconds(), 10)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	f := &fixture{T: t, ctx: ctx, cluster: servertest.Start(t, options), name: "logins"}
	return f.another(client.Config{SASL: plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()})
}

// Dial must pass on the error of a source of credentials.
func TestFailedCredentialsAreNamed(t *testing.T) {
	t.Parallel()
	f := startWithPasswords(t, time.Hour)
	errVault := errors.New("the vault is sealed")
	failing := plain.Plain(func(context.Context) (plain.Auth, error) { return plain.Auth{}, errVault })
	_, err := client.Dial(f.ctx, client.Config{Brokers: f.cluster.NativeAddrs(), SASL: failing})
	f.wantErr(err, errVault)
}

// The end of a session must not lose, repeat or reorder the records that are on their way.
func TestRecordsOutlastSessions(t *testing.T) {
	t.Parallel()
	f := startWithPasswords(t, time.Second)
	// Brokers up to 0.9.0 reject Session. The response is replaced, because an earlier one would overtake that to Hello.
	f.setRule(func(response *frame) bool {
		if response.request || response.Kind != wire.KindSession {
			return true
		}
		response.reject(wire.CodeUnsupported)
		return false
	})
	f.cutAll()
	f.create(1)
	p, c, sent := f.producer(client.ProducerConfig{BatchBytes: 1}), f.member(client.ConsumerConfig{}), 0
	f.await("new logins", func() bool {
		f.send(p, sent, sent+3)
		f.wantNext(c, sent, sent+1, sent+2)
		sent += 3
		return f.requests[wire.KindAuthenticate].Load() >= 7
	})
	f.check(errors.Join(p.Close(f.ctx), c.Close(f.ctx)))
}
