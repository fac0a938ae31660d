package cluster

import (
	"context"

	"ringlog/internal/auth/kerberos"
)

// serveLogin is for brokers of release 952a6aa, which accept a Kerberos login without mutual authentication only after
// a majority of the voters has reported it as new.
func (n *Node) serveLogin(_ context.Context, login kerberos.Login) (isNew bool, err error) {
	return n.options.Replays.Vote(login)
}
