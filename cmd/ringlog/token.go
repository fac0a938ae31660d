package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/accessname"
)

type tokenExpiry struct {
	ID      string `json:"id"`
	Expires string `json:"expires"`
}

type tokenReport struct {
	tokenExpiry
	Owner          string   `json:"owner"`
	Requester      string   `json:"requester"`
	Renewers       []string `json:"renewers"`
	RenewableUntil string   `json:"renewable_until"`
	OtherKey       bool     `json:"other_key"`
	HMAC           string   `json:"hmac,omitempty"`
}

func tokenTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// reportToken leaves out the HMAC.
func reportToken(t kadm.DelegationToken) tokenReport {
	name := func(p kadm.Principal) string { return p.Type + ":" + p.Name }
	report := tokenReport{tokenExpiry: tokenExpiry{t.TokenID, tokenTime(t.ExpiryTimestamp)}, Owner: name(t.Owner), Requester: name(t.TokenRequesterPrincipal),
		Renewers: []string{}, RenewableUntil: tokenTime(t.MaxTimestamp), OtherKey: len(t.HMAC) == 0}
	for _, renewer := range t.Renewers {
		report.Renewers = append(report.Renewers, name(renewer))
	}
	return report
}

func newToken(app *application) *cobra.Command {
	return commandGroup("token", "Manage delegation tokens", newTokenCreate(app),
		app.withClient(&cobra.Command{Use: "list", Short: "List delegation tokens, without their HMACs", Example: "  ringlog token list", Args: exactly()}, app.listTokens),
		newTokenChange(app, "renew", "Extend a delegation token by the broker's renewal period", "expires", (*kadm.Client).RenewDelegationToken),
		newTokenChange(app, "expire", "Revoke a delegation token and end its sessions", "expired", (*kadm.Client).ExpireDelegationToken))
}

func newTokenCreate(app *application) *cobra.Command {
	command := &cobra.Command{Use: "create", Short: "Create a delegation token and print its HMAC", Args: exactly(),
		Example: "  ringlog token create --renewer scheduler --max-lifetime 48h"}
	owner := command.Flags().String("owner", "", "`user` that the token logs in as, if not yourself")
	renewers := command.Flags().StringArray("renewer", nil, "`user` that may also read, renew and expire the token")
	lifetime := command.Flags().Duration("max-lifetime", 0, "how long the token can be renewed, if less than the broker's limit")
	user := func(name string) kadm.Principal {
		return kadm.Principal{Type: "User", Name: strings.TrimPrefix(name, "User:")}
	}
	return app.withClient(command, func(ctx context.Context, client *kgo.Client, _ []string) error {
		if command.Flags().Changed("max-lifetime") && *lifetime < time.Millisecond {
			return usageErrorf("--max-lifetime must be at least 1ms")
		}
		for _, name := range append([]string{*owner}, *renewers...) {
			if err := accessname.CheckUser(user(name).Name); err != nil {
				return usageErrorf("%w", err)
			}
		}
		request := kadm.CreateDelegationToken{MaxLifetime: *lifetime}
		if command.Flags().Changed("owner") {
			if request.Owner = new(user(*owner)); request.Owner.Name == "" { // the token would get the caller's own rights
				return usageErrorf("--owner must not be empty")
			}
		}
		for _, name := range *renewers {
			request.Renewers = append(request.Renewers, user(name))
		}
		token, err := kadm.NewClient(client).CreateDelegationToken(ctx, request)
		if err != nil {
			return explainTokenError(err)
		}
		token.Renewers = request.Renewers
		report := reportToken(token)
		report.HMAC = base64.StdEncoding.EncodeToString(token.HMAC)
		return app.print(report, func() {
			fmt.Fprintf(app.output, "# Token of %q, expires %s\n", report.Owner, report.Expires)
			fmt.Fprintf(app.output, "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q tokenauth=\"true\";\n", report.ID, report.HMAC)
		})
	})
}

func (app *application) listTokens(ctx context.Context, client *kgo.Client, _ []string) error {
	tokens, err := kadm.NewClient(client).DescribeDelegationTokens(ctx)
	if err != nil {
		return explainTokenError(err)
	}
	reports, rows := []tokenReport{}, [][]string{{"ID", "OWNER", "REQUESTER", "EXPIRES", "RENEWABLE-UNTIL", "KEY", "RENEWERS"}}
	for _, token := range tokens {
		r, key := reportToken(token), "current"
		if r.OtherKey {
			key = "other"
		}
		reports = append(reports, r)
		rows = append(rows, []string{printable(r.ID), printable(r.Owner), printable(r.Requester), r.Expires, r.RenewableUntil, key, printable(strings.Join(r.Renewers, " "))})
	}
	return app.print(reports, func() { table(app.output, rows) })
}

type tokenChange func(admin *kadm.Client, ctx context.Context, hmacOrID []byte, period time.Duration) (time.Time, error)

// newTokenChange names the token by its id, which keeps the HMAC off the command line.
func newTokenChange(app *application, name, short, verb string, change tokenChange) *cobra.Command {
	command := &cobra.Command{Use: name + " ID", Short: short, Example: "  ringlog token " + name + " Qm3vT0aZRk2x8cJd1uLw5g", Args: exactly("ID")}
	return app.withClient(command, func(ctx context.Context, client *kgo.Client, ids []string) error {
		expires, err := change(kadm.NewClient(client), ctx, []byte(ids[0]), -time.Millisecond)
		if err != nil {
			return explainTokenError(err)
		}
		report := tokenExpiry{ids[0], tokenTime(expires)}
		return app.print(report, func() { fmt.Fprintf(app.output, "Token %s %s at %s\n", printable(report.ID), verb, report.Expires) })
	})
}

// explainTokenError adds a remedy, because token responses have no error message.
func explainTokenError(err error) error {
	if errors.Is(err, kerr.DelegationTokenNotFound) {
		return &failure{exitNotFound, errors.New("there is no such delegation token"), "list tokens: ringlog token list"}
	}
	for code, hint := range map[*kerr.Error]string{
		kerr.DelegationTokenAuthDisabled:      "set delegation.token.secret.key on every broker",
		kerr.DelegationTokenRequestNotAllowed: "log in with SASL or a client certificate, and not with a delegation token",
		kerr.PolicyViolation:                  "the owner or the cluster has too many tokens: see ringlog token list",
		kerr.UnsupportedVersion:               "upgrade every node, then run ringlog cluster upgrade finalize",
	} {
		if errors.Is(err, code) {
			return &failure{exitRefused, err, hint}
		}
	}
	return err
}
