package peer

import (
	"errors"
	"net"
	"testing"
)

func TestBothSidesProveTheKey(t *testing.T) {
	for key, want := range map[string]error{"right": nil, "wrong": ErrLogin} {
		dialer, acceptor := net.Pipe()
		accepted := make(chan error)
		go func() { accepted <- acceptLogin(acceptor, []byte("right")) }()
		if dialed, accepted := logIn(dialer, []byte(key)), <-accepted; !errors.Is(dialed, want) || !errors.Is(accepted, want) {
			t.Errorf("%s key: the dialer got %v and the acceptor %v", key, dialed, accepted)
		}
	}
}

func TestProofsCannotBeReused(t *testing.T) {
	a, b, seen := newNonce(), newNonce(), map[string]bool{}
	for _, nonces := range [][2]loginFrame{{a, b}, {b, a}, {a, newNonce()}, {newNonce(), b}} {
		ofDialer, ofAcceptor := proofs([]byte("key"), nonces[0], nonces[1])
		seen[string(ofDialer)], seen[string(ofAcceptor)] = true, true
	}
	if len(seen) != 8 {
		t.Errorf("%d of 8 proofs differ", len(seen))
	}
}
