package main

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ringlog/extension"
	"ringlog/server/servertest"
)

func TestStreams(t *testing.T) {
	broker := servertest.Start(t, servertest.Options{Frontends: []extension.Frontend{redis("127.0.0.1:0")}}).Server(1)
	// dial returns a function that sends commands and compares the replies, in which a space stands for CRLF.
	dial := func() func(commands, want string) {
		conn, err := net.Dial("tcp", broker.FrontendAddr("REDIS").String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(2 * time.Minute))
		return func(commands, want string) {
			t.Helper()
			io.WriteString(conn, commands)
			want = strings.NewReplacer(" ", "\r\n", "_", " ").Replace(want)
			got := make([]byte, len(want))
			if _, err := io.ReadFull(conn, got); string(got) != want {
				t.Fatalf("%q: got %q, %v; want %q", commands, got, err, want)
			}
		}
	}
	const first, second = "*2 $3 1-0 *2 $1 f $1 a ", "*2 $3 2-0 *4 $1 f $1 b $5 value $1 c "
	expect := dial()
	expect("*1\r\n$4\r\nPING\r\nXLEN s\nXRANGE s - +\nXREAD STREAMS s 0\n", "+PONG :0 *0 *-1 ")
	expect("XADD s * f a\nPING\nXADD s * f b value c\nXLEN s\n", "$3 1-0 +PONG $3 2-0 :2 ")
	expect("XRANGE s - +\nXRANGE s (1-0 2\nXRANGE s 0 + COUNT 1\nXRANGE s 1-1 (2\n", "*2 "+first+second+"*1 "+second+"*1 "+first+"*0 ")
	expect("XREAD COUNT 1 STREAMS none s 0 0-0\nXREAD BLOCK 1 STREAMS s $\n", "*1 *2 $1 s *1 "+first+"*-1 ")
	expect("XREAD STREAMS s\nXRANGE s x +\n", "-ERR_syntax_error -ERR_invalid_stream_ID ")

	blocked := dial()
	blocked("XADD t * f a\nXREAD BLOCK 0 STREAMS s t 2 1\n", "$3 1-0 ")
	expect("XADD t * f b value c\n", "$3 2-0 ")
	blocked("XREAD BLOCK 0 STREAMS u 0\n", "*1 *2 $1 t *1 "+second)
	expect("XADD u * f a\n", "$3 1-0 ")
	blocked("", "*1 *2 $1 u *1 "+first)

	if _, err := broker.Log().Trim(t.Context(), "s", 0, 1); err != nil {
		t.Fatal(err)
	}
	expect("XLEN s\nXREAD STREAMS s 0\n", ":1 *1 *2 $1 s *1 "+second)
}
