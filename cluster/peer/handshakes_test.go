package peer

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestOldestUnidentifiedConnectionIsEvicted(t *testing.T) {
	h := handshakes{max: 2}
	var remote [4]net.Conn
	for i := range remote {
		var local net.Conn
		local, remote[i] = net.Pipe()
		defer local.Close()
		if identified := h.add(t.Context(), local); i == 0 {
			identified()
		}
	}
	for i, c := range remote {
		if err := c.SetDeadline(time.Time{}); (err == io.ErrClosedPipe) != (i == 1) {
			t.Errorf("connection %d: %v", i, err)
		}
	}
}
