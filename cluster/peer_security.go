package cluster

import (
	"errors"
	"fmt"

	"ringlog/cluster/peer"
)

// ErrPeerSecurity is returned by Discover if most seeds secure their peer ports in another way than this node.
var ErrPeerSecurity = errors.New("the security of this node's peer port does not match the cluster's")

// checkPeerSecurity takes the error of a survey. Waiting would not help a node that most seeds have turned away. A
// minority may itself be misconfigured.
func checkPeerSecurity(surveyErr error, seeds int) error {
	joined, ok := surveyErr.(interface{ Unwrap() []error })
	if !ok {
		return nil
	}
	var mismatches []error
	for _, err := range joined.Unwrap() {
		if errors.Is(err, peer.ErrNoTLS) || errors.Is(err, peer.ErrLogin) {
			mismatches = append(mismatches, err)
		}
	}
	if 2*len(mismatches) <= seeds {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrPeerSecurity, mismatches[0])
}
