package httpguard

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/test/kit/tlstest"
)

func TestHosts(t *testing.T) {
	hosts := Hosts{Names: []string{"", "Broker.example", "*.svc.example"}}
	for host, want := range map[string]bool{
		"localhost:1": true, "127.0.0.9": true, "[::1]:1": true, "[::ffff:127.0.0.1]": true, "broker.example.:1": true, "a.b.svc.example": true,
		"": false, "192.0.2.1": false, "localhost.evil.example": false, "xbroker.example": false, "svc.example": false, "evilsvc.example": false,
	} {
		if hosts.Allows(host) != want {
			t.Errorf("%q is allowed: %t", host, !want)
		}
	}
	if hosts.AnyAddress = true; !hosts.Allows("192.0.2.1:1") || hosts.Allows("192.0.2.1.evil.example") {
		t.Error("AnyAddress must allow addresses and no names")
	}
}

func TestFromBrowser(t *testing.T) {
	for headers, want := range map[string]bool{
		"User-Agent=Prometheus/3.5.0": false, "User-Agent=kube-probe/1.34": false,
		"User-Agent=Mozilla/5.0 (Windows NT 10.0) PowerShell/7.5":   false,
		"User-Agent=node|Accept-Language=*|Sec-Fetch-Mode=cors":     false,
		"User-Agent=Mozilla/5.0 (X11) Gecko/20100101 Firefox/140.0": true,
		"User-Agent=curl|Accept-Language=":                          true, // a script has replaced what it can
		"Sec-Fetch-Site=same-origin|Sec-Fetch-Mode=cors":            true,
		"Origin=null": true,
	} {
		r := httptest.NewRequest("GET", "/", nil)
		for header := range strings.SplitSeq(headers, "|") {
			name, value, _ := strings.Cut(header, "=")
			r.Header.Set(name, value)
		}
		if FromBrowser(r) != want {
			t.Errorf("%s: browser %t", headers, !want)
		}
	}
}

// serve runs a server without timeouts, so only eviction frees a slot.
func serve(t *testing.T, limit int, handler http.HandlerFunc) (address string) {
	socket, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(Limit(server, socket, limit))
	t.Cleanup(func() { server.Close() })
	return socket.Addr().String()
}

func fetch(url string) error {
	client := http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err == nil {
		_, err = io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
	return err
}

func TestConnectionsThatWaitForTheirClientAreEvicted(t *testing.T) {
	for name, sent := range map[string]string{
		"silent": "", "partial header": "GET / HTTP/1.1\r\n", "idle": "GET / HTTP/1.1\r\nHost: a\r\n\r\n",
		"missing body": "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n", "unread response": "GET /endless HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := serve(t, 2, func(w http.ResponseWriter, r *http.Request) {
				for err := error(nil); r.URL.Path == "/endless" && err == nil; {
					_, err = w.Write(make([]byte, 1<<20))
				}
			})
			for range 6 {
				c, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				fmt.Fprint(c, sent)
			}
			if err := fetch("http://" + address); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRequestsInProgressAreNotEvicted(t *testing.T) {
	entered, release := make(chan struct{}, 2), make(chan struct{})
	address := serve(t, 1, func(_ http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		select {
		case <-release:
		case <-r.Context().Done():
			t.Error("the request was canceled")
		}
	})
	var requests sync.WaitGroup
	request := func() {
		if err := fetch("http://" + address); err != nil {
			t.Error(err)
		}
	}
	requests.Go(request)
	<-entered
	requests.Go(request)
	select {
	case <-entered:
		t.Error("two requests are served with one slot")
	case <-time.After(grace + grace/2):
	}
	close(release)
	requests.Wait()
}

func TestVictimIsTheOldestOfTheLargestClient(t *testing.T) {
	now, l := time.Now(), &listener{conns: map[*conn]struct{}{}}
	few, many := &client{address: netip.MustParseAddr("192.0.2.1")}, &client{address: netip.MustParseAddr("192.0.2.2")}
	add := func(from *client, state connState, age time.Duration) *conn {
		c := &conn{client: from, state: state, since: now.Add(-age)}
		l.conns[c] = struct{}{}
		from.conns++
		return c
	}
	add(many, working, time.Hour)
	fresh := add(many, waiting, grace/2)
	if l.victim(now) != nil {
		t.Error("a new or working connection is evicted")
	}
	add(few, idle, time.Hour)
	if many.noGraceUntil = now.Add(time.Second); l.victim(now) != fresh {
		t.Error("a client that has used up its grace keeps its connection")
	}
	if oldest := add(many, idle, time.Minute); l.victim(now) != oldest {
		t.Error("the victim is not the oldest connection")
	}
}

func TestEvictionAndShutdownSendCloseNotify(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Listener = Limit(server.Config, server.Listener.(*net.TCPListener), 1)
	server.StartTLS()
	defer server.Close()
	var clients []net.Conn
	for range 2 {
		socket, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		client := tlstest.Client(socket)
		_, _ = io.WriteString(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		_, _ = client.Read(make([]byte, 1))
		clients = append(clients, client)
	}
	go server.Config.Shutdown(t.Context())
	for i, client := range clients {
		if _, err := io.ReadAll(client); err != nil {
			t.Errorf("client %d: %v", i, err)
		}
	}
}
