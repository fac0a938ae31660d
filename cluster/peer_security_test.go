package cluster

import (
	"errors"
	"syscall"
	"testing"

	"ringlog/cluster/peer"
)

func TestOnlyMostSeedsEndTheWaitForPeerSecurity(t *testing.T) {
	for _, test := range []struct {
		seeds []error
		ends  bool
	}{
		{[]error{peer.ErrNoTLS}, true},
		{[]error{peer.ErrLogin, nil, peer.ErrLogin}, true},
		{[]error{peer.ErrNoTLS, nil, syscall.ECONNREFUSED}, false},
		{[]error{peer.ErrNoTLS, nil}, false},
		{[]error{nil}, false},
	} {
		err := checkPeerSecurity(errors.Join(test.seeds...), len(test.seeds))
		if ends := err != nil && final(err); ends != test.ends {
			t.Errorf("%v: %v", test.seeds, err)
		}
	}
}
