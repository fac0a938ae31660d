package main

// JAAS users and SASL mechanisms are settings of each broker, so one broker can accept a login that another rejects.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// logins holds the last addresses that have accepted and rejected the command's login.
type logins struct{ accepted, rejected atomic.Pointer[string] }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (l *logins) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	address := net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port))
	if err == nil {
		l.accepted.Store(&address)
	} else if isLoginRejection(err) {
		l.rejected.Store(&address)
	}
}

func isLoginRejection(err error) bool {
	return errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism)
}

// disagree reports whether err rejects a login that another broker has accepted.
func (l *logins) disagree(err error) bool {
	accepted, rejected := l.accepted.Load(), l.rejected.Load()
	return isLoginRejection(err) && accepted != nil && rejected != nil && *accepted != *rejected
}

// explain names the brokers if they disagree.
func (l *logins) explain(f *failure) *failure {
	if l.disagree(f) {
		f.hint = fmt.Sprintf("%s rejected the login that %s accepted earlier: the password may have been changed, or the user deleted\n"+
			"otherwise, every broker needs the same sasl.enabled.mechanisms and JAAS users",
			*l.rejected.Load(), *l.accepted.Load())
	}
	return f
}

// whereLoggedIn makes a change that can be repeated. If a broker rejects a PLAIN user that another has, it sends all
// requests to that one: any broker accepts admin requests.
func (app *application) whereLoggedIn(client *kgo.Client, change func(*kgo.Client) error) error {
	if err := change(client); !app.logins.disagree(err) || app.auth.SASL.Name() != "PLAIN" {
		return err
	}
	address, dial := *app.logins.accepted.Load(), dialerFor(app.auth.DialTLS(), app.timeout)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.ApiVersions), 4) // later ones name the broker that the client expects (KIP-1242)
	pinned, err := kgo.NewClient(append(client.Opts(), kgo.MaxVersions(versions),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) { return dial(ctx, network, address) }))...)
	if err != nil {
		return err
	}
	defer pinned.Close()
	return change(pinned)
}
