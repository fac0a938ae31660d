package kafka

import (
	"cmp"
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Package security authorizes these requests, because most of their rules also apply without ACLs.

// joinPrincipal escapes colons in the type, which would otherwise move a part of it into the name.
func joinPrincipal(kind, name string) string {
	return strings.ReplaceAll(kind, ":", "%3A") + ":" + name
}

func splitPrincipal(principal string) (kind, name string) {
	kind, name, _ = strings.Cut(principal, ":")
	return kind, name
}

func createDelegationToken(ctx context.Context, c *call, request *kmsg.CreateDelegationTokenRequest, response *kmsg.CreateDelegationTokenResponse) {
	requester := cmp.Or(c.access().Principal(), "User:ANONYMOUS")
	owner := requester
	if name := orEmpty(request.OwnerPrincipalName); name != "" {
		owner = joinPrincipal(orEmpty(request.OwnerPrincipalType), name)
	}
	var renewers []string
	for _, r := range request.Renewers {
		renewers = append(renewers, joinPrincipal(r.PrincipalType, r.PrincipalName))
	}
	t, err := c.access().CreateToken(ctx, owner, renewers, request.MaxLifetimeMillis)
	if response.ErrorCode = c.failed(err); err != nil {
		t.Owner, t.IssuedMillis, t.ExpiresMillis, t.MaxMillis = owner, -1, -1, -1
	}
	response.PrincipalType, response.PrincipalName = splitPrincipal(t.Owner)
	response.TokenRequesterPrincipalType, response.TokenRequesterPrincipalName = splitPrincipal(requester)
	response.IssueTimestamp, response.ExpiryTimestamp, response.MaxTimestamp = t.IssuedMillis, t.ExpiresMillis, t.MaxMillis
	response.TokenID, response.HMAC = t.ID, []byte(t.HMAC)
}

func renewDelegationToken(ctx context.Context, c *call, request *kmsg.RenewDelegationTokenRequest, response *kmsg.RenewDelegationTokenResponse) {
	expires, err := c.access().RenewToken(ctx, request.HMAC, request.RenewTimeMillis)
	response.ExpiryTimestamp, response.ErrorCode = expires, c.failed(err)
}

func expireDelegationToken(ctx context.Context, c *call, request *kmsg.ExpireDelegationTokenRequest, response *kmsg.ExpireDelegationTokenResponse) {
	expires, err := c.access().ExpireToken(ctx, request.HMAC, request.ExpiryPeriodMillis)
	response.ExpiryTimestamp, response.ErrorCode = expires, c.failed(err)
}

func describeDelegationToken(ctx context.Context, c *call, request *kmsg.DescribeDelegationTokenRequest, response *kmsg.DescribeDelegationTokenResponse) {
	wanted := map[string]bool{}
	for _, owner := range request.Owners {
		wanted[joinPrincipal(owner.PrincipalType, owner.PrincipalName)] = true
	}
	tokens, err := c.access().DescribeTokens(ctx, func(principal string) bool { return request.Owners == nil || wanted[principal] })
	response.ErrorCode = c.failed(err)
	for _, t := range tokens {
		detail := kmsg.DescribeDelegationTokenResponseTokenDetail{
			TokenID: t.ID, HMAC: []byte(t.HMAC), IssueTimestamp: t.IssuedMillis, ExpiryTimestamp: t.ExpiresMillis, MaxTimestamp: t.MaxMillis,
		}
		detail.PrincipalType, detail.PrincipalName = splitPrincipal(t.Owner)
		detail.TokenRequesterPrincipalType, detail.TokenRequesterPrincipalName = splitPrincipal(t.Requester)
		for _, renewer := range t.Renewers {
			kind, name := splitPrincipal(renewer)
			detail.Renewers = append(detail.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: kind, PrincipalName: name})
		}
		response.TokenDetails = append(response.TokenDetails, detail)
	}
}
