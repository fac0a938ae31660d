package ringlogtest

import (
	encoding "encoding/binary" // the package has a variable of the other name
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Exchange sends a request of the version that it has and returns its answer, which it waits for: what a load of many
// connections costs is then the broker's, and hardly the client's.
func Exchange[R kmsg.Response](socket net.Conn, request kmsg.Request) (response R, err error) {
	if _, err := socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)); err != nil {
		return response, err
	}
	var prefix [8]byte // the length and the correlation id
	if _, err := io.ReadFull(socket, prefix[:]); err != nil {
		return response, err
	}
	body := make([]byte, encoding.BigEndian.Uint32(prefix[:])-4)
	if _, err := io.ReadFull(socket, body); err != nil {
		return response, err
	}
	if request.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:] // the empty tags of the header
	}
	response = request.ResponseKind().(R)
	return response, response.ReadFrom(body)
}
