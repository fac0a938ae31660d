package peer

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"
)

func TestTLSOnPlaintextPortIsNamed(t *testing.T) {
	conn, _ := net.Pipe()
	_ = conn.Close()
	_, err := Access{}.readHello(conn, []byte{0x16, 3, 1, 5, 0, 1, 0, 5, 0, 3})
	if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), "uses TLS") {
		t.Error(err)
	}
}

func TestOnlyTheFirstRecordReportsNoTLS(t *testing.T) {
	if isNoTLS(tls.RecordHeaderError{}) {
		t.Error("a corrupt record within a TLS connection was taken for a plaintext port")
	}
}
