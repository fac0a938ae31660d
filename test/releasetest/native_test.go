package releasetest

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

// session plays a transcript of the native protocol. It shares no code with the broker or the client, so a change
// to both of them still fails. testdata/50a6603/native.txt describes the notation.
type session struct {
	t       *testing.T
	address string
	conn    net.Conn
	values  map[string][]byte
	id      uint32
	request []byte   // the last one
	unread  [][]byte // frames of other kinds than the expected one
}

const nativeHeaderBytes = 12

// coordinatorNotReady are the error codes after which a request is repeated.
var coordinatorNotReady = []uint16{8, 16}

func text(s string) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...) }

func (s *session) literal(token string) []byte {
	switch token[0] {
	case '"':
		return text(strings.Trim(token, `"`))
	case '$':
		return s.values[token[1:]]
	}
	value, err := hex.DecodeString(token)
	must(s.t, err)
	return value
}

func (s *session) encode(tokens []string) (body []byte) {
	for i, token := range tokens {
		if token == "crc" {
			rest := s.encode(tokens[i+1:])
			return append(binary.BigEndian.AppendUint32(body, crc32.Checksum(rest, crc32.MakeTable(crc32.Castagnoli))), rest...)
		}
		body = append(body, s.literal(token)...)
	}
	return body
}

func (s *session) send(kind string, tokens []string) {
	body := s.encode(tokens)
	header := append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), s.literal(kind)[0], 0, 0, 0)
	s.request = append(binary.BigEndian.AppendUint32(header, s.id), body...)
	_, err := s.conn.Write(s.request)
	must(s.t, err)
}

func (s *session) receive(kind byte) ([]byte, error) {
	for {
		if at := slices.IndexFunc(s.unread, func(frame []byte) bool { return frame[4] == kind }); at >= 0 {
			frame := s.unread[at]
			s.unread = slices.Delete(s.unread, at, at+1)
			return frame, nil
		}
		frame := make([]byte, 4)
		_, err := io.ReadFull(s.conn, frame)
		if err == nil {
			frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
			_, err = io.ReadFull(s.conn, frame[4:])
		}
		if err != nil {
			return nil, fmt.Errorf("%w; other frames: %x", err, s.unread)
		}
		s.unread = append(s.unread, frame)
	}
}

func (s *session) expect(kind, code string, tokens []string) error {
	frame, err := s.receive(s.literal(kind)[0])
	for err == nil && slices.Contains(coordinatorNotReady, binary.BigEndian.Uint16(frame[6:])) {
		<-time.After(20 * time.Millisecond)
		if _, err = s.conn.Write(s.request); err == nil {
			frame, err = s.receive(frame[4])
		}
	}
	if err != nil {
		return err
	}
	id := s.id
	if kind == "05" || kind == "13" { // Changed and Throttled belong to no request
		id = 0
	}
	if !s.matches(frame[5:], append([]string{"00", code, fmt.Sprintf("%08x", id)}, tokens...)) {
		return fmt.Errorf("received %x %x\n%q", frame[:nativeHeaderBytes], frame[nativeHeaderBytes:], frame[nativeHeaderBytes:])
	}
	return nil
}

func (s *session) matches(data []byte, tokens []string) bool {
	for _, token := range tokens {
		if token == "..." {
			return true
		}
		ok := false
		if name, digits, captures := strings.Cut(token, ":"); !captures {
			data, ok = bytes.CutPrefix(data, s.literal(token))
		} else if size, _ := strconv.Atoi(digits); size <= len(data) {
			s.values[name], data, ok = data[:size], data[size:], true
		}
		if !ok {
			return false
		}
	}
	return len(data) == 0
}

func (s *session) connect() {
	conn, err := net.Dial("tcp", s.address)
	must(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	must(s.t, conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
	s.conn, s.unread = conn, nil
}

func (s *session) play(path string) {
	transcript, err := os.ReadFile(path)
	must(s.t, err)
	for number, line := range strings.Split(string(transcript), "\n") {
		switch tokens := strings.Fields(line); {
		case line == "" || line[0] == '#':
		case line == "connect":
			s.connect()
		case tokens[0] == ">":
			s.id++
			fallthrough
		case tokens[0] == ">>":
			s.send(tokens[1], tokens[2:])
		default:
			if err := s.expect(tokens[1], tokens[2], tokens[3:]); err != nil {
				s.t.Fatalf("%s:%d: %s\n%v", path, number+1, line, err)
			}
		}
	}
}

func startNative(t *testing.T, binary string) installation {
	in := installAt(t, binary, "", "--bootstrap-user", "admin:secret", "--set", "sasl.enabled.mechanisms=PLAIN",
		"--set", "listener.security.protocol.map=NATIVE:SASL_PLAINTEXT", "--set", "transaction.state.log.num.partitions=1")
	in.Restart()
	return in
}

// With -record this checks the transcripts against the release. Each one continues from the state that the last one left.
func TestReleasedNativeSessionIsServed(t *testing.T) {
	t.Parallel()
	in := startNative(t, binaryUnderTest(t))
	in.client("", "quota set --client-id slow producer_byte_rate=1")
	in.client("", "config set group q share.auto.offset.reset=earliest")
	s := &session{t: t, address: in.native, values: map[string][]byte{"address": text(in.native)}}
	for _, release := range []string{firstClustered, firstWithQueues} {
		s.play(baseline(release, "native.txt"))
	}
}

func TestReleasedNativeClientIsServed(t *testing.T) {
	t.Parallel()
	for _, release := range releases[slices.Index(releases, firstWithQueues):] {
		t.Run(release, func(t *testing.T) { testReleasedNativeClient(t, releasedBinary(t, release)) })
	}
}

func testReleasedNativeClient(t *testing.T, binary string) {
	in := startNative(t, ringlogtest.Binary(t))
	in.client("", "topic create orders")
	released := operator{t: t, binary: binary}
	native := " orders --timeout 3m --protocol native -X user=admin -X pass=secret -X sasl.mechanism=PLAIN --native-addr " + in.native
	released.run("a\nb\n", "produce -c zstd"+native)
	for _, want := range []string{"a\n", "b\n"} {
		if got := released.run("", "consume --group billing --count 1"+native); got != want {
			t.Errorf("the group read %q, want %q", got, want)
		}
	}
}
