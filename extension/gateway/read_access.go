package gateway

// The node that a client talks to checks its access, but the records may come from a leader with newer metadata. A node
// that fell behind during a wait, or has not noticed its lag yet, would then deliver records written after a revocation.
// The leader therefore sends its accessVersion with the records, and the reading node waits until it has caught up.
// It compares a digest as well as the index, so that it does not wait for changes that have nothing to do with access.

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"ringlog/extension"
	"ringlog/meta"
)

// accessVersion identifies the ACLs, users and tokens at an index of the metadata.
type accessVersion struct{ Index, Digest uint64 }

type digestedAccess struct {
	access *meta.Access
	digest uint64
}

// accessVersion computes the digest once for each change.
func (g *Gateway) accessVersion(image *meta.Image) accessVersion {
	last := g.digested.Load()
	if last == nil || last.access != image.Access() {
		last = &digestedAccess{image.Access(), digestAccess(image.Access())}
		g.digested.Store(last)
	}
	return accessVersion{image.Index, last.digest}
}

func digestAccess(access *meta.Access) uint64 {
	hash := sha256.New()
	for _, acl := range access.ACLs {
		fmt.Fprintf(hash, "acl %#v\n", acl)
	}
	for _, c := range access.Credentials {
		fmt.Fprintf(hash, "user %q %d %x\n", c.User, c.Mechanism, []byte(c.StoredKey))
	}
	for _, token := range access.Tokens {
		fmt.Fprintf(hash, "token %q %d\n", token.ID, token.ExpiresMillis)
	}
	return binary.BigEndian.Uint64(hash.Sum(nil))
}

// awaitAccess waits until this node's ACLs and users are no older than a leader's. The zero version needs no wait.
func (g *Gateway) awaitAccess(ctx context.Context, leader accessVersion) error {
	for {
		image, replaced := g.Broker.WatchImage()
		if image.Index >= leader.Index || g.accessVersion(image).Digest == leader.Digest {
			return nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
			return fail(extension.ErrUnavailable, "this broker has not received the latest change of ACLs or users, so it cannot authorize the read: try another broker")
		}
	}
}
