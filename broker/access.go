package broker

import (
	"context"
	"crypto/rand"

	"ringlog/meta"
)

// AlterAccess changes ACLs, users and quotas, and returns once this broker enforces the change.
func (b *Broker) AlterAccess(ctx context.Context, command meta.AlterAccess) error {
	if len(command.Credentials) > 0 && command.DecoyKey == "" {
		command.DecoyKey = meta.Secret(rand.Text())
	}
	_, err := b.node.ProposeChange(ctx, command)
	return err
}

// AlterTokens changes delegation tokens, and returns once this broker enforces the change.
func (b *Broker) AlterTokens(ctx context.Context, command meta.TokenCommand) error {
	_, err := b.node.ProposeChange(ctx, command)
	return err
}
