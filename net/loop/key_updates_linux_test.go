package loop_test

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"log/slog"
	"strings"
	"testing"

	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

// trafficSecret seals records by RFC 8446, because crypto/tls cannot be made to send a key update.
type trafficSecret []byte

// Write takes the client's first secret from a key log.
func (s *trafficSecret) Write(line []byte) (n int, err error) {
	if fields := strings.Fields(string(line)); fields[0] == "CLIENT_TRAFFIC_SECRET_0" {
		*s, err = hex.DecodeString(fields[2])
	}
	return len(line), err
}

func (s *trafficSecret) expand(label string, size byte) []byte {
	label = "tls13 " + label
	key, _ := hkdf.Expand(sha256.New, *s, string([]byte{0, size, byte(len(label))})+label+"\x00", int(size))
	return key
}

// update returns a KeyUpdate that requests a reply, as the first record under s, and advances s.
func (s *trafficSecret) update() []byte {
	block, _ := aes.NewCipher(s.expand("key", 16))
	gcm, _ := cipher.NewGCM(block)
	header := []byte{23, 3, 3, 0, 22}
	sealed := gcm.Seal(nil, s.expand("iv", 12), []byte{24, 0, 0, 1, 1, 22}, header)
	*s = s.expand("traffic upd", 32)
	return append(header, sealed...)
}

const noAES = "this processor has no AES instructions; the test runs on those that have them"

func TestTooManyKeyUpdatesAreLogged(t *testing.T) {
	onEachCarrier(t, func(t *testing.T, c *carrier) {
		if c.tls == nil {
			return
		}
		var log strings.Builder
		c.listen(&frontendtest.Lines{}, stream.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		var secret trafficSecret
		socket := frontendtest.DialLines(t, c.address)
		client := tls.Client(socket, &tls.Config{InsecureSkipVerify: true, KeyLogWriter: &secret})
		if err := client.Handshake(); err != nil {
			t.Fatal(err)
		}
		if client.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
			t.Skip(noAES)
		}
		for range 17 {
			frontendtest.SendLines(t, socket, secret.update())
		}
		if reason := <-c.closed; !strings.Contains(log.String(), "jdk.tls.keyLimits") {
			t.Errorf("closed with %v, and the log has %q", reason, &log)
		}
	})
}
