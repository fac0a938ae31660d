package wiretap

import (
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/framing"
	wire "ringlog/internal/nativewire"
)

const (
	decodeInterval = 250 * time.Millisecond
	// produceBytesMax is how much of a Kafka produce response is kept, and otherBytesMax how much of any other.
	produceBytesMax, otherBytesMax = 1 << 20, 512
	// newWritesMax tells a new connection from one that gets no responses because it uses acks=0.
	newWritesMax = 16
)

// conn takes a Kafka response to be of the same type as the last request. That holds for produce and fetch
// requests, which all drivers send on connections of their own.
type conn struct {
	net.Conn
	tap     *Tap
	address string

	mutex           sync.Mutex
	responses       framing.Splitter
	kafka           bool
	key             kmsg.Key
	version         int16
	writes          int
	last            []byte // the last Kafka produce response
	rejection       error  // of the last produce response that was decoded
	readAt, decoded time.Time
}

func newConn(tap *Tap, socket net.Conn, address string, kafka bool) *conn {
	c := &conn{Conn: socket, tap: tap, address: address, kafka: kafka}
	if c.responses = (framing.Splitter{Keep: otherBytesMax, Each: c.takeNative}); kafka {
		c.responses.Each = c.takeKafka
	}
	return c
}

// NetConn returns the connection underneath.
func (c *conn) NetConn() net.Conn { return c.Conn }

// WriteBuffers is tlsconn.WriteBuffers for a connection that may be tapped.
func WriteBuffers(socket net.Conn, parts *net.Buffers) (err error) {
	if c, tapped := socket.(*conn); tapped {
		c.noteRequest((*parts)[0])
		defer func() { c.noteError(err) }()
		socket = c.Conn
	}
	_, err = tlsconn.WriteBuffers(socket, parts)
	return err
}

func (c *conn) Write(data []byte) (int, error) {
	c.noteRequest(data)
	n, err := c.Conn.Write(data)
	c.noteError(err)
	return n, err
}

func (c *conn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if n > 0 {
		c.mutex.Lock()
		if c.readAt.IsZero() {
			c.tap.recordFirstResponse(c.address)
		}
		c.readAt = time.Now()
		c.responses.Take(data[:n])
		c.mutex.Unlock()
	}
	c.noteError(err)
	return n, err
}

func (c *conn) Close() error {
	c.mutex.Lock()
	if c.decodeLast(); c.rejection != nil {
		c.tap.record(Rejected, Event{c.address, c.rejection, c.readAt})
	}
	c.mutex.Unlock()
	return c.Conn.Close()
}

func (c *conn) noteRequest(head []byte) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.writes++; !c.kafka || len(head) < 8 {
		return
	}
	c.key, c.version = kmsg.Key(binary.BigEndian.Uint16(head[4:])), int16(binary.BigEndian.Uint16(head[6:]))
	if c.key == kmsg.Produce {
		c.responses.Keep = produceBytesMax
	}
}

func (c *conn) noteError(err error) {
	if err == nil || !ClosedByPeer(err) {
		return
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	kind := Lost
	if c.readAt.IsZero() && c.writes <= newWritesMax {
		kind = TurnedAway
	}
	c.tap.record(kind, Event{c.address, err, time.Now()})
}

func (c *conn) noteThrottle(millis int32) {
	if millis > 0 {
		c.tap.record(Throttled, Event{Address: c.address, until: c.readAt.Add(time.Duration(millis) * time.Millisecond)})
	}
}

func (c *conn) noteRejection(code int16, message string) {
	c.rejection = &client.Error{Code: code, Message: message}
	c.tap.record(Retried, Event{c.address, c.rejection, c.readAt})
}

func (c *conn) takeKafka(frame []byte) {
	switch c.key {
	case kmsg.Fetch:
		body := kafkaBody(frame, (&kmsg.FetchResponse{Version: c.version}).IsFlexible())
		c.noteThrottle(body.Int32())
	case kmsg.Produce:
		if c.last = append(c.last[:0], frame...); c.readAt.Sub(c.decoded) >= decodeInterval {
			c.decodeLast()
		}
	}
}

func kafkaBody(frame []byte, flexible bool) *kbin.Reader {
	reader := &kbin.Reader{Src: frame}
	if reader.Int32(); flexible {
		kmsg.SkipTags(reader)
	}
	return reader
}

func (c *conn) decodeLast() {
	c.decoded = c.readAt
	response := kmsg.ProduceResponse{Version: c.version}
	if len(c.last) == 0 || response.ReadFrom(kafkaBody(c.last, response.IsFlexible()).Src) != nil {
		return
	}
	c.noteThrottle(response.ThrottleMillis)
	c.rejection = nil
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			message := ""
			if partition.ErrorMessage != nil {
				message = *partition.ErrorMessage
			}
			if partition.ErrorCode != 0 {
				c.noteRejection(partition.ErrorCode, message)
			}
		}
	}
}

func (c *conn) takeNative(frame []byte) {
	const headerBytes = wire.HeaderBytes - 4 // without the length
	if len(frame) < headerBytes {
		return
	}
	switch kind, code, body := wire.Kind(frame[0]), int16(binary.BigEndian.Uint16(frame[2:])), frame[headerBytes:]; {
	case kind == wire.KindThrottled:
		var throttled wire.Throttled
		if new(wire.Codec).Decode(body, &throttled) == nil {
			c.noteThrottle(throttled.Millis)
		}
	case kind == wire.KindProduce && code == 0:
		c.rejection = nil
	case kind == wire.KindProduce:
		var failure wire.Failure
		_ = new(wire.Codec).Decode(body, &failure) // the code suffices
		c.noteRejection(code, failure.Message)
	}
}
