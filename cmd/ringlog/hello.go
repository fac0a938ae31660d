package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/base/pacing"
)

const (
	// silenceMax is how long brokers may take to say hello before their addresses are asked whether they
	// are web servers: those wait for the end of a line that Kafka's protocol does not have.
	silenceMax = time.Second

	brokerShapeBytesMax = 64 << 10

	// helloPause lies between two attempts of --wait: a broker that was just started answers within tenths of a second.
	helloPause = 50 * time.Millisecond
)

// awaitHello says hello once, and again for --wait while nobody answers. A web server, and a broker that answers
// with an error, will not become anything else.
func (app *application) awaitHello(ctx context.Context, client *kgo.Client, addresses []string) error {
	for deadline := time.Now().Add(app.wait); ; {
		answered, cancel := context.WithTimeout(ctx, app.timeout)
		err := app.hello(answered, client, addresses)
		cancel()
		if _, known := errors.AsType[*failure](err); err == nil || known || !isUnreachable(err) || !time.Now().Before(deadline) {
			return err
		}
		if pacing.Sleep(ctx, helloPause) != nil {
			return ctx.Err()
		}
	}
}

// hello waits until one of the addresses answers as a broker does. The error is a *failure when one
// turns out to be a web server instead, as a broker's admin address is.
func (app *application) hello(ctx context.Context, client *kgo.Client, addresses []string) error {
	ctx, found := context.WithCancelCause(ctx)
	defer found(nil)
	for _, address := range addresses {
		probe := time.AfterFunc(min(silenceMax, app.timeout/2), func() {
			if f := webServerFailure(ctx, address); f != nil {
				found(f)
			}
		})
		defer probe.Stop()
	}
	_, err := clusterstatus.LiveBrokers(ctx, client)
	if err == nil {
		return nil
	}
	if f, is := errors.AsType[*failure](context.Cause(ctx)); is {
		return f
	}
	return err
}

// webServerFailure returns nil unless address answers by HTTP; if a broker's admin server does, it
// names the address for Kafka's clients.
func webServerFailure(ctx context.Context, address string) *failure {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/v1/broker", http.NoBody)
	if err != nil {
		return nil
	}
	// A transport of its own: a proxy or another place would answer in the name of this one.
	answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil
	}
	defer answer.Body.Close()
	f := &failure{exitUnreachable, fmt.Errorf("%s answers by HTTP, not as Kafka's brokers do", address),
		"name the address for Kafka's clients: --brokers host:port, or RINGLOG_BROKERS=host:port"}
	var broker struct {
		Advertised string `json:"advertised"`
	}
	if json.NewDecoder(io.LimitReader(answer.Body, brokerShapeBytesMax)).Decode(&broker) == nil && broker.Advertised != "" {
		f.hint = "that is a broker's admin address; the one for Kafka's clients is: --brokers " + broker.Advertised
	}
	return f
}
