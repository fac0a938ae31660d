package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/server/servertest"
)

func TestSession(t *testing.T) {
	broker := servertest.Start(t, servertest.Options{Frontends: []extension.Frontend{lines("127.0.0.1:0")}}).Server(1)
	send := func(commands string) *net.TCPConn {
		conn, err := net.DialTCP("tcp", nil, broker.FrontendAddr("LINES").(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(2 * time.Minute))
		io.WriteString(conn, commands)
		return conn
	}

	piped := send("PUT notes hello world\r\nput notes again\nGET notes 0 0\nGET missing 0 0\nGET notes 0 0 0\n")
	piped.CloseWrite() // as nc -N does at the end of its input
	want := "OK 0 0\nOK 0 1\n0 \"hello world\"\n1 \"again\"\nOK 2\nERR not_found: topic missing does not exist\nERR " + errUsage.Error() + "\n"
	if got, err := io.ReadAll(piped); string(got) != want {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}

	browser := send("POST / HTTP/1.1\r\nHost: localhost\r\n\r\nPUT notes forged\n")
	browser.CloseWrite()
	if got, _ := io.ReadAll(browser); len(got) > 0 {
		t.Fatalf("an HTTP request got %q", got)
	}

	tail := bufio.NewReader(send("TAIL notes 0 1\n"))
	expect := func(prefix string) {
		if line, err := tail.ReadString('\n'); !strings.HasPrefix(line, prefix) {
			t.Fatalf("got %q, %v; want %q", line, err, prefix)
		}
	}
	expect(`1 "again"`)
	send("PUT notes live\n")
	expect(`2 "live"`)

	tailed := tail
	tail = bufio.NewReader(send("FOLLOW [\nFOLLOW note*\n"))
	expect("ERR syntax error in pattern")
	expect("OK\n")
	send("PUT other unseen\nPUT notebook later\n")
	expect(`notebook 0 0 "later"`)

	tail = tailed
	go broker.Shutdown(context.Background())
	expect("ERR unavailable")
}
