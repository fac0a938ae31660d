package client

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	wire "ringlog/internal/nativewire"
)

func TestBrokerOfVersion1IsRejected(t *testing.T) {
	dial := func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			if new(frame).read(far) == nil {
				rejection := wire.Header{Kind: wire.KindHello, Code: wire.CodeUnsupported}
				_, _ = far.Write(new(wire.Codec).AppendFrame(nil, rejection, &wire.Failure{Message: "the broker supports version 1"}))
			}
		}()
		return near, nil
	}
	_, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: dial})
	if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "upgrade the broker to Ringlog 0.8.0 or later") {
		t.Errorf("got error %v", err)
	}
}
