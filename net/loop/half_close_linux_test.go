package loop_test

import (
	"io"
	"testing"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

// longPolls responds only when the input has ended.
type longPolls struct{ frontendtest.Lines }

type longPollSession struct {
	frontend.Session
	conn  frontend.Conn
	turns []frontend.Turn
}

func (p *longPolls) NewSession(conn frontend.Conn) frontend.Session {
	return &longPollSession{Session: p.Lines.NewSession(conn), conn: conn}
}

func (s *longPollSession) Receive(frame *buffer.Buffer, _ []byte) error {
	frame.Release()
	s.turns = append(s.turns, s.conn.Turn(nil))
	return nil
}

func (s *longPollSession) InputEnded() {
	for _, turn := range s.turns {
		go frontendtest.AnswerLine(turn)
	}
}

func TestHalfClose(t *testing.T) {
	for _, protocol := range []frontend.Protocol{&frontendtest.Lines{}, &longPolls{}} {
		onEachCarrier(t, func(t *testing.T, c *carrier) {
			c.listen(protocol, stream.Options{HalfClose: true})
			for _, ending := range []string{"orderly", "FIN", "truncated"} {
				client, socket := c.dial()
				frontendtest.SendLines(t, client, append(frontendtest.Line(10), frontendtest.Line(6000)...))
				switch ending {
				case "orderly":
					_ = client.CloseWrite()
				case "truncated":
					frontendtest.SendLines(t, socket, []byte{23, 3})
					fallthrough
				default:
					_ = socket.CloseWrite()
				}
				frontendtest.ExpectLineReplies(t, client, 2)
				if rest, err := io.ReadAll(client); len(rest) > 0 || err != nil {
					t.Errorf("%s: %q and %v follow the replies", ending, rest, err)
				}
				_ = socket.Close()
				<-c.closed
			}
		})
	}
}

// crypto/tls accepts an end without close_notify, so this test reads the socket.
func TestHalfCloseEndsWithCloseNotify(t *testing.T) {
	onEachCarrier(t, func(t *testing.T, c *carrier) {
		c.listen(&frontendtest.Lines{}, stream.Options{HalfClose: true})
		client, socket := c.dial()
		frontendtest.RoundTripper(t, client, 1)()
		_ = socket.CloseWrite()
		if rest, err := io.ReadAll(socket); err != nil || (len(rest) > 0) != (c.tls != nil) {
			t.Errorf("%d bytes follow the reply: %v", len(rest), err)
		}
	})
}
