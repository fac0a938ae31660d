package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/securedial"
	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/hostport"
	"ringlog/perf"
	"ringlog/perf/watchdog"
)

const securityHint = "if the listener uses TLS or SASL, pass --command-config client.properties, or -X tls.ca=FILE -X user=NAME -X pass=PASSWORD"

// closedHint is for a listener that closes a new connection.
const closedHint = securityHint + "\notherwise the broker may be at its max.connections or max.connections.per.ip: check its log"

func (app *application) securityFlags(command *cobra.Command) {
	path := command.Flags().String("command-config", app.variable("RINGLOG_COMMAND_CONFIG"), "client.properties `file` with TLS and SASL settings, or set RINGLOG_COMMAND_CONFIG")
	overrides := command.Flags().StringArrayP("client-option", "X", nil, "TLS or SASL setting as `name=value`, such as user, pass or tls.ca")
	command.PreRunE = func(command *cobra.Command, _ []string) (err error) {
		if app.auth, err = clientauth.LoadWith(clientSettingNames(command), *path, *overrides, app.environ...); err != nil {
			return usageErrorf("%w", err)
		}
		return nil
	}
}

// optionalSecurityFlags is securityFlags for a command that also works without a login. Invalid settings stop it only if
// they were given as flags.
func (app *application) optionalSecurityFlags(command *cobra.Command) {
	app.securityFlags(command)
	load := command.PreRunE
	command.PreRunE = func(command *cobra.Command, arguments []string) error {
		err := load(command, arguments)
		if err == nil || command.Flags().Changed("command-config") || command.Flags().Changed("client-option") {
			return err
		}
		app.auth = clientauth.Config{}
		fmt.Fprintf(app.errorOutput, "warning: ignoring the client settings in the environment: %v\n", err)
		return nil
	}
}

// newKafkaClient is kgo.NewClient with the command's TLS and SASL settings.
func (app *application) newKafkaClient(options ...kgo.Opt) (*kgo.Client, error) {
	if app.auth.TLS != nil {
		dial := dialerFor(app.auth.DialTLS(), app.timeout)
		options = append([]kgo.Opt{kgo.Dialer(dial)}, options...) // produce brings its own
	}
	if app.auth.SASL != nil {
		options = append(options, kgo.SASL(app.auth.SASL), kgo.WithHooks(&app.logins))
	}
	return kgo.NewClient(append(options, kgo.DisableClientMetrics())...) // a last push could delay the exit by a second
}

// dialerFor returns a plaintext dialer if config is nil. A frozen broker still accepts connections, so the TLS handshake
// gets only part of a long timeout, which leaves time to try another broker.
func dialerFor(config *tls.Config, timeout time.Duration) securedial.Dialer {
	plain := &net.Dialer{Timeout: min(timeout, dialTimeoutMax)}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := plain.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &slowLinkConn{Conn: socket}, nil
	}
	if config == nil {
		return dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, max(plain.Timeout, timeout/4))
		defer cancel()
		socket, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		secured := tls.Client(socket, tlsconn.ForAddress(config, address))
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = socket.Close()
			return nil, err
		}
		return secured, nil
	}
}

func (app *application) perfDialer(kafka bool, timeout time.Duration) perf.Dialer {
	secure := app.auth.Native
	if kafka {
		secure = app.auth.Kafka
	}
	dial := secure(perf.Dialer(nil).DialContext)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, timeout, watchdog.TimedOut(timeout)) // covers the handshake and the login
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("connecting to %s: %w", address, context.Cause(ctx))
		}
		return conn, err
	}
}

// parseAddresses reads the values of a flag that lists brokers.
func (app *application) parseAddresses(flag string, defaultPort uint16, lists ...string) ([]string, error) {
	addresses, err := hostport.ParseList(strings.Join(lists, ","), defaultPort)
	if err == nil {
		err = app.auth.CheckSchemes(addresses)
	} else if !errors.Is(err, hostport.ErrCredentials) {
		return nil, usageErrorf("%s %q: %w", flag, strings.Join(lists, ","), err)
	}
	if err != nil {
		return nil, &failure{exitUsage, fmt.Errorf("%s: %w", flag, err), securityHint}
	}
	if len(addresses) == 0 {
		return nil, usageErrorf("%s names no address", flag)
	}
	return hostport.Strings(addresses), nil
}

// withClient makes a command that runs with a connected client.
func (app *application) withClient(command *cobra.Command, run func(context.Context, *kgo.Client, []string) error) *cobra.Command {
	app.clientFlags(command)
	command.RunE = app.runs(func(ctx context.Context, arguments []string) error {
		client, err := app.connect(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		return run(ctx, client, arguments)
	})
	return command
}

func commandGroup(use, short string, commands ...*cobra.Command) *cobra.Command {
	group := &cobra.Command{Use: use, Short: short, Example: commands[0].Example, Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return command.Help() }}
	group.AddCommand(commands...)
	return group
}

// responseError returns the error of a response with the broker's message, or nil.
func responseError(code int16, message *string) error {
	if code == 0 || message == nil {
		return kerr.ErrorForCode(code)
	}
	return &failure{code: exitRefused, cause: fmt.Errorf("%s (%s)", escapeControls(*message), kerr.TypedErrorForCode(code).Message)}
}
