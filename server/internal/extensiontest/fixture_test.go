// Package extensiontest tests the extension API, the HTTP frontend and the examples through public packages.
package extensiontest

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
	"ringlog/server"
)

// patience bounds waits that only a fault makes long.
const patience = 4 * time.Minute

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// fixture is a standalone broker in this process, with all frontends.
type fixture struct {
	testing.TB
	ctx    context.Context
	server *server.Server
	log    extension.Log
	url    string
	http   *http.Client
}

func configure(t testing.TB, settings string, frontends ...extension.Frontend) (server.Config, error) {
	config, err := server.Sources{Overrides: append([]string{
		"data-dir=" + t.TempDir(), "memory=128MiB", "ringlog.journal.bytes=4MiB", "kafka-addr=127.0.0.1:0", "admin-addr=127.0.0.1:0", "native-addr=127.0.0.1:0",
		"http-addr=127.0.0.1:0", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
	}, strings.FieldsFunc(settings, func(r rune) bool { return r == '|' })...)}.Load()
	config.Frontends, config.Logger = frontends, slog.New(slog.DiscardHandler)
	return config, err
}

// start takes settings separated by "|".
func start(t testing.TB, settings string, frontends ...extension.Frontend) *fixture {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	s := must(server.Start(ctx, must(configure(t, settings, frontends...))))
	t.Cleanup(func() { check(s.Shutdown(ctx)) })
	f := &fixture{TB: t, ctx: ctx, server: s, log: s.Log(), url: "http://" + s.FrontendAddr("HTTP").String(), http: &http.Client{Transport: &http.Transport{}}}
	t.Cleanup(f.http.CloseIdleConnections)
	return f
}

func (f *fixture) kafka(options ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append(options, kgo.SeedBrokers(f.server.Addr().String()))...))
	f.Cleanup(client.Close)
	return client
}

func (f *fixture) dial(frontend string) net.Conn {
	conn := must(net.Dial("tcp", f.server.FrontendAddr(frontend).String()))
	f.Cleanup(func() { _ = conn.Close() })
	check(conn.SetDeadline(time.Now().Add(patience)))
	return conn
}

// open sends "METHOD path" with headers given as "Name: value".
func (f *fixture) open(request string, body io.Reader, headers ...string) *http.Response {
	method, path, _ := strings.Cut(request, " ")
	r := must(http.NewRequestWithContext(f.ctx, method, f.url+path, body))
	for _, header := range headers {
		if name, value, _ := strings.Cut(header, ": "); name == "Host" {
			r.Host = value
		} else {
			r.Header.Set(name, value)
		}
	}
	return must(f.http.Do(r))
}

// call returns "STATUS body" and checks the response against the OpenAPI file.
func (f *fixture) call(request, body string, headers ...string) (string, http.Header) {
	f.Helper()
	response := f.open(request, strings.NewReader(body), headers...)
	defer response.Body.Close()
	data := must(io.ReadAll(response.Body))
	if err := conforms(response, data); err != nil {
		f.Errorf("%s: the response contradicts the OpenAPI file: %v", request, err)
	}
	return fmt.Sprint(response.StatusCode, " ", strings.TrimSuffix(string(data), "\n")), response.Header
}

// expect compares the start of a response.
func (f *fixture) expect(want, request, body string, headers ...string) http.Header {
	f.Helper()
	got, header := f.call(request, body, headers...)
	if !strings.HasPrefix(got, want) {
		f.Errorf("%s %.80s %q:\n got %.400s\nwant %s", request, body, headers, got, want)
	}
	return header
}

func failure(status int, code string) string {
	return fmt.Sprintf(`%d {"error":{"code":"%s"`, status, code)
}

// metric returns the value of a series, or 0.
func (f *fixture) metric(series string) (value float64) {
	response := must(f.http.Get("http://" + f.server.AdminAddr().String() + "/metrics"))
	defer response.Body.Close()
	if _, text, found := strings.Cut(string(must(io.ReadAll(response.Body))), "\nringlog_"+series+" "); found {
		must(fmt.Sscan(text, &value))
	}
	return value
}

func await(ctx context.Context, done func() bool) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for ; !done(); <-ticker.C {
		check(ctx.Err())
	}
}

// readAll returns the records of a partition up to its end.
func readAll(ctx context.Context, log extension.Log, request extension.ReadRequest) (records []extension.Record) {
	for more := true; more; {
		check(log.Read(ctx, request, func(page extension.Page) error {
			records, more, request.Offset = append(records, page.Records...), page.Next > request.Offset, page.Next
			return nil
		}))
	}
	return records
}
