package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"ringlog/client"
	"ringlog/internal/base/hostport"
	"ringlog/internal/nativewire"
	"ringlog/perf/wiretap"
)

const nativeAddrUsage = "native `addresses` of brokers, separated by commas, for --protocol native"

// protocolFlags select the protocol of produce, consume and perf.
type protocolFlags struct {
	protocol    string
	nativeAddrs []string
	isolation   string       // of consume
	logger      *slog.Logger // of consume; may be nil
}

func (f *protocolFlags) addProtocolFlags(command *cobra.Command) {
	command.Flags().StringVar(&f.protocol, "protocol", "kafka", "`protocol` to use: kafka or native")
	command.Flags().StringSliceVar(&f.nativeAddrs, "native-addr", nil, nativeAddrUsage)
}

// useKafka reports whether the flags ask for nothing else. dialNative validates all other combinations.
func (f protocolFlags) useKafka() bool { return f.protocol == "kafka" && len(f.nativeAddrs) == 0 }

// nativeList returns the addresses of --native-addr, or none if they are malformed.
func (f protocolFlags) nativeList() []string {
	addresses, _ := hostport.ParseList(strings.Join(f.nativeAddrs, ","), hostport.NoDefault) // dialNative reports the error
	return hostport.Strings(addresses)
}

func (app *application) dialNative(ctx context.Context, f protocolFlags) (*client.Client, error) {
	switch {
	case f.protocol != "kafka" && f.protocol != "native":
		return nil, usageErrorf("--protocol %q is not kafka or native", f.protocol)
	case f.protocol == "kafka" || len(f.nativeAddrs) == 0:
		return nil, usageErrorf("--protocol native and --native-addr must be used together")
	case app.timeout <= 0 || app.wait < 0:
		return nil, usageErrorf("--timeout must be positive and --wait must not be negative")
	}
	config := client.Config{ClientID: "ringlog-cli", ReadUncommitted: f.isolation == readUncommitted, RetryTimeout: app.timeout, BrokerTimeout: app.timeout, TLS: app.auth.DialTLS(), SASL: app.auth.SASL}
	config.Logger = cmp.Or(f.logger, slog.New(slog.DiscardHandler)) // commands report failures themselves
	var err error
	if config.Brokers, err = app.parseAddresses("--native-addr", hostport.NoDefault, f.nativeAddrs...); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(app.wait); ; time.Sleep(refusalPause) {
		c, err := client.Dial(ctx, config)
		if !errors.Is(err, client.ErrUnavailable) || time.Now().After(deadline) {
			return c, err
		}
	}
}

// explainNative gives an error of the native client the exit code that it would have over Kafka.
func explainNative(err error) error {
	_, rejected := errors.AsType[*client.Error](err)
	_, known := errors.AsType[nativewire.Code](err)
	switch {
	case !known || errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, client.ErrUnknownTopic):
		return &failure{exitNotFound, err, "list the topics: ringlog topic list"}
	case errors.Is(err, client.ErrCorrupt):
		return &failure{exitDamaged, err, "check the data on the broker's machine: ringlog dump --verify --live"}
	case errors.Is(err, client.ErrAuthentication):
		return &failure{exitRefused, err, kafkaHints[kerr.SaslAuthenticationFailed.Code]}
	case !rejected && (errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrTimeout)):
		hint := "every broker needs a reachable native listener: ringlog serve --native-addr host:port"
		if errors.Is(err, client.ErrTimeout) {
			hint += "\n" + slowLinkHint
		}
		return &failure{exitUnreachable, err, hint}
	}
	return &failure{code: exitRefused, cause: err}
}

// checkNative validates the flags and that a broker responds.
func (app *application) checkNative(ctx context.Context, f protocolFlags) error {
	c, err := app.dialNative(ctx, f)
	if err == nil {
		c.Close()
	}
	if wiretap.ClosedByPeer(err) {
		return &failure{exitUnreachable, err, closedHint}
	}
	return explainNative(err)
}
