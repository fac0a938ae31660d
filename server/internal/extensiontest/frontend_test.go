package extensiontest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"ringlog/buffer"
	"ringlog/extension"
	"ringlog/frontend"
	"ringlog/server"
)

// panicking reads one-byte frames, and panics in the callback that the byte names.
type panicking struct {
	conn  extension.Conn
	crash *byte
}

func (panicking) Name() string     { return "panicking" }
func (panicking) PrefixBytes() int { return 1 }

func (panicking) NewSession(conn frontend.Conn) frontend.Session {
	return panicking{conn.(extension.Conn), new(byte)}
}

func (p panicking) reach(place byte) {
	if *p.crash == place {
		panic("planted")
	}
}

func (p panicking) FrameBytes(prefix []byte) (int, error) {
	*p.crash = prefix[0]
	p.reach('f')
	return 1, nil
}

func (p panicking) Receive(frame *buffer.Buffer, _ []byte) error {
	frame.Release()
	p.reach('r')
	switch *p.crash {
	case 'c':
		return errors.New("done")
	case 'g':
		p.conn.Go(func(context.Context) { panic("planted") })
	case 't':
		p.conn.Turn(func() { panic("planted") })
	case 'l':
		p.conn.Turn(nil).Complete(frontend.Reply{Release: func() { panic("planted") }})
	default:
		p.conn.Turn(nil).Complete(frontend.Reply{Parts: [][]byte{[]byte("ok")}})
	}
	return nil
}

func (p panicking) Closed(error) { p.reach('c') }

func echo(framing extension.Framing) frontend.Protocol {
	return extension.Framed(framing, func(extension.Session) extension.Handler {
		return func(_ context.Context, request []byte, out *bufio.Writer) error {
			switch string(request) {
			case "panic":
				panic("planted")
			case "quiet":
			case "quit":
				fmt.Fprint(out, "bye")
				return io.EOF
			default:
				fmt.Fprintf(out, "<%s>", request)
			}
			return nil
		}
	})
}

func TestPanicClosesOneConnection(t *testing.T) {
	t.Parallel()
	f := start(t, "",
		extension.Frontend{Name: "RAW", Addr: "127.0.0.1:0", Protocol: panicking{}},
		extension.Frontend{Name: "ECHO", Addr: "127.0.0.1:0", Protocol: echo(extension.Framing{Delimiter: "\n"})},
		extension.Frontend{Name: "WEB", Addr: "127.0.0.1:0", HTTP: func(http.ResponseWriter, *http.Request, extension.Session) { panic("planted") }})
	bystander := f.dial("RAW")
	for i, row := range [][2]string{
		{"RAW", "f"}, {"RAW", "r"}, {"RAW", "c"}, {"RAW", "g"}, {"RAW", "t"}, {"RAW", "l"}, {"ECHO", "panic\nnext\n"}, {"WEB", "GET / HTTP/1.1\r\nHost: x\r\n\r\n"},
	} {
		conn := f.dial(row[0])
		must(io.WriteString(conn, row[1]))
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Errorf("%q: got %q", row, got)
		}
		await(f.ctx, func() bool { return f.metric("kafka_panics_total") == float64(i+1) })
		must(io.WriteString(bystander, "."))
		must(io.ReadFull(bystander, make([]byte, 2)))
	}
	check(bystander.Close())
	await(f.ctx, func() bool { return f.metric(`memory_in_use_bytes{pool="frames"}`) == 0 })
}

func TestFraming(t *testing.T) {
	t.Parallel()
	const limit = 60_000
	f := start(t, "",
		extension.Frontend{Name: "CRLF", Addr: "127.0.0.1:0", Protocol: echo(extension.Framing{Delimiter: "\r\n", BytesMax: limit})},
		extension.Frontend{Name: "LENGTH", Addr: "127.0.0.1:0", Protocol: echo(extension.Framing{LengthBytes: 2, BytesMax: limit})})
	for name, frame := range map[string]func(string) string{
		"CRLF":   func(body string) string { return body + "\r\n" },
		"LENGTH": func(body string) string { return string([]byte{byte(len(body) >> 8), byte(len(body))}) + body },
	} {
		exchange := func(input string) string {
			conn := f.dial(name).(*net.TCPConn)
			go func() {
				_, _ = io.WriteString(conn, input) // fails if the broker hangs up
				_ = conn.CloseWrite()
			}()
			output, _ := io.ReadAll(conn)
			return string(output)
		}
		var input, want string
		for i := range 200 { // more than may be in flight; 4,095 bytes split a delimiter between two reads
			body := []string{strings.Repeat("a", 4095), "", "a\nb\r", fmt.Sprint(i)}[i%4]
			if i == 100 {
				body = strings.Repeat("z", limit)
			}
			input, want = input+frame(body)+frame("quiet"), want+"<"+body+">"
		}
		if got := exchange(input); got != want {
			t.Errorf("%s: got %d bytes that differ from the %d wanted", name, len(got), len(want))
		}
		if got := exchange(frame("a") + frame("quit") + frame("b")); got != "<a>bye" {
			t.Errorf("%s, after an error: %q", name, got)
		}
		if got := exchange(frame("a") + frame(strings.Repeat("z", limit+1))); got != "<a>" {
			t.Errorf("%s, above the limit: %.20q", name, got)
		}
	}
}

func TestFramedRejectsBrowsers(t *testing.T) {
	t.Parallel()
	f := start(t, "",
		extension.Frontend{Name: "ECHO", Addr: "127.0.0.1:0", Protocol: echo(extension.Framing{Delimiter: "\n"})},
		extension.Frontend{Name: "SEMICOLON", Addr: "127.0.0.1:0", Protocol: echo(extension.Framing{Delimiter: ";"})},
		extension.Frontend{Name: "LENGTH", Addr: "127.0.0.1:0", Protocol: echo(extension.Framing{LengthBytes: 1})},
		extension.Frontend{Name: "RAW", Addr: "127.0.0.1:0", Protocol: panicking{}},
		extension.Frontend{Name: "WRAPPED", Addr: "127.0.0.1:0", Protocol: struct{ frontend.Protocol }{echo(extension.Framing{Delimiter: ";"})}})
	const rest = " HTTP/1.1\r\nHost: x\r\n\r\n"
	for _, row := range [][3]string{
		{"ECHO", "POST /a?b" + rest + "quit\n", ""},
		{"ECHO", "POST /a\nGET / HTTP/1.1\r\nquit\n", "<POST /a><GET / HTTP/1.1\r>bye"},
		{"ECHO", "PUT /" + strings.Repeat("a", 100_000) + "\nquit\n", "<PUT /" + strings.Repeat("a", 100_000) + ">bye"},
		{"SEMICOLON", "POST /;quit;" + rest, ""},
		{"SEMICOLON", "GET /;quit;" + strings.Repeat("a", 10_000) + rest, ""}, // takes several reads
		{"SEMICOLON", "OPTIONS /;quit;" + strings.Repeat("a", 100_000), ""},   // too long to hold back
		{"SEMICOLON", "GET /a;quit;", "<GET /a>bye"},
		{"SEMICOLON", "PUT a b;quit;", "<PUT a b>bye"},
		{"LENGTH", "POST /" + rest + strings.Repeat("\x04quit", 30), ""},
		{"WRAPPED", "POST /;quit;" + rest, ""},
	} {
		conn := f.dial(row[0])
		_, _ = io.WriteString(conn, row[1]) // fails if the broker hangs up
		if got, _ := io.ReadAll(conn); string(got) != row[2] {
			t.Errorf("%s, %.50q: got %.50q, want %.50q", row[0], row[1], got, row[2])
		}
	}

	const upgrade = "GET / HTTP/1.1\r\n" // a protocol with its own framing may speak HTTP
	exchange(t, f.dial("RAW"), upgrade, strings.Repeat("ok", len(upgrade)))

	conn := f.dial("SEMICOLON") // a request line with a pause in it
	exchange(t, conn, "POST /;", "<POST />")
	must(io.WriteString(conn, rest+";quit;"))
	if got, _ := io.ReadAll(conn); len(got) > 0 {
		t.Errorf("the body got %q", got)
	}

	halfClosed := f.dial("SEMICOLON").(*net.TCPConn)
	must(io.WriteString(halfClosed, "GET /a;"))
	check(halfClosed.CloseWrite())
	if got, _ := io.ReadAll(halfClosed); string(got) != "<GET /a>" {
		t.Errorf("a client that has finished sending got %q", got)
	}
}

func TestHandlerKeepsRequests(t *testing.T) {
	t.Parallel()
	keep := extension.Framed(extension.Framing{Delimiter: "\n"}, func(extension.Session) extension.Handler {
		var kept [][]byte
		return func(_ context.Context, request []byte, out *bufio.Writer) error {
			kept = append(kept, request)
			_, err := fmt.Fprintf(out, "%s\n", kept)
			return err
		}
	})
	f := start(t, "", extension.Frontend{Name: "KEEP", Addr: "127.0.0.1:0", Protocol: keep})
	conn := f.dial("KEEP")
	responses := bufio.NewReader(conn)
	var sent []string
	for i := range 50 {
		sent = append(sent, fmt.Sprint("request-", i))
		must(fmt.Fprintln(conn, sent[i]))
		if got := must(responses.ReadString('\n')); got != fmt.Sprintln(sent) {
			t.Fatalf("the handler has %s", got)
		}
	}
}

func TestInvalidFrontendsAreRejected(t *testing.T) {
	t.Parallel()
	valid := extension.Frontend{Name: "A", Addr: "127.0.0.1:1", Protocol: listTopics}
	named := func(name string) extension.Frontend {
		return extension.Frontend{Name: name, Addr: "127.0.0.1:2", Protocol: listTopics}
	}
	for _, row := range []struct {
		want     string
		frontend extension.Frontend
	}{
		{"already in use", named("a")}, {"already in use", named("HTTP")}, {"reserved", named("peer")}, {"reserved", named("SSL")}, {"the name must", named("")},
		{"port of its own", extension.Frontend{Name: "B", Addr: ":1", Protocol: listTopics}},
		{"expected host:port", extension.Frontend{Name: "B", Protocol: listTopics}},
		{"exactly one", extension.Frontend{Name: "B", Addr: "127.0.0.1:2"}},
	} {
		if config := must(configure(t, "", valid, row.frontend)); !strings.Contains(fmt.Sprint(config.Validate()), row.want) {
			t.Errorf("%+v: got %v, want %s", row.frontend, config.Validate(), row.want)
		}
	}
	for _, setting := range []string{"http-addr=8080", "http-allowed-hosts=log.example:80", "http-allowed-origins=app.example", "http-allowed-origins=https://app.example/", "ringlog.http.body.max.bytes=1GiB"} {
		if _, err := configure(t, setting); !strings.Contains(fmt.Sprint(err), strings.Split(setting, "=")[0]) {
			t.Errorf("%s: got %v", setting, err)
		}
	}
	taken := must(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	_, err := server.Start(t.Context(), must(configure(t, "http-addr="+taken.Addr().String())))
	if blamed, ok := errors.AsType[*server.SettingError](err); !ok || blamed.Setting != "http-addr" {
		t.Errorf("a port in use: %v", err)
	}
}
