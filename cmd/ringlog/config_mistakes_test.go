package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"ringlog/server/servertest"
)

func newConsoleSettingsSite(t *testing.T) settingsSite {
	return newSettingsSite(t, servertest.Options{Settings: map[string]string{"admin-addr": "127.0.0.1:0", "log.roll.ms": "7200000"}})
}

// reject runs a command that must fail with a code and say why.
func (s settingsSite) reject(line string, want exitCode, texts ...string) {
	s.t.Helper()
	_, complaint, code := s.execute(s.t, strings.NewReader(""), strings.Fields(line)...)
	if code != want {
		s.t.Errorf("%s: exit code %d, want %d\n%s", line, code, want, complaint)
	}
	requireAll(s.t, complaint, texts...)
}

// console sends a request such as "GET /ui/topics" or "POST /ui/produce?topic=t", whose query then becomes the form.
func (s settingsSite) console(request string, want int, texts ...string) {
	s.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	address := fmt.Sprint("http://", s.Server(1).AdminAddr(), path)
	send := func() (*http.Response, error) { return http.Get(address) }
	if method == http.MethodPost {
		address, form, _ := strings.Cut(address, "?")
		send = func() (*http.Response, error) {
			return http.Post(address, "application/x-www-form-urlencoded", strings.NewReader(form))
		}
	}
	response, err := send()
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != want {
		s.t.Errorf("%s: status %d, want %d (%v)\n%.500s", request, response.StatusCode, want, err, body)
	}
	requireAll(s.t, string(body), texts...)
}

func TestRetentionWithoutUnitIsRejected(t *testing.T) {
	t.Parallel()
	s := newConsoleSettingsSite(t)
	s.do("topic create empty")
	for _, line := range []string{"topic create new --set retention.ms=7", "topic alter empty --set retention.ms=7 --yes", "config set topic empty retention.ms=7",
		"config set topic empty delete.retention.ms=7", "config set broker all log.retention.ms=7", "config set broker 1 ringlog.salvage.retention.ms=7"} {
		s.reject(line, exitUsage, "7d", "7ms")
	}
	s.reject("topic create new --set retention.bytes=10", exitUsage, "10GiB", "10B")
	for _, request := range []string{"create-topic?topic=new&config=retention.ms=7", "alter-topic?topic=empty&config=retention.ms=7&accept_deletion=true",
		"set-broker-config?broker=all&name=log.retention.ms&value=7"} {
		s.console("POST /v1/console/"+request, http.StatusBadRequest, "7d", "7ms")
	}
	requireAll(t, s.do("config get topic empty retention.ms"), "retention.ms=604800000\n")

	s.do("topic create new --set retention.ms=7ms --set retention.bytes=10B --set delete.retention.ms=0")
	requireAll(t, s.do("config get topic new retention.ms retention.bytes"), "retention.ms=7\n", "retention.bytes=10\n")
	s.do("topic alter new --set retention.ms=1000 --set retention.bytes=-1")
}

func TestSupersededBrokerSettings(t *testing.T) {
	t.Parallel()
	s := newConsoleSettingsSite(t)
	s.do("topic create orders")
	s.do("config set broker all log.retention.ms=7d")
	s.reject("config set broker all log.retention.hours=720", exitRefused, "no effect", "--unset log.retention.ms")
	s.reject("config set broker 1 log.roll.ms=1d log.roll.hours=3", exitRefused, "log.roll.hours would have no effect")
	s.console("POST /v1/console/set-broker-config?broker=all&name=log.retention.minutes&value=800", http.StatusBadRequest, "no effect", "log.retention.ms")

	s.do("config set broker all log.retention.hours=1 --unset log.retention.ms")
	requireAll(t, s.do("config get topic orders retention.ms"), "retention.ms=3600000\n")
	got := s.do("config get broker 1 log.retention.ms")
	if !strings.HasPrefix(got, "log.retention.ms=3600000\n") || strings.Contains(got, "\nlog.retention.") {
		t.Errorf("want only the value that topics get:\n%s", got)
	}
	requireAll(t, got, "superseded by log.retention.hours")
	s.console("GET /ui/broker-config?broker=1&q=log.retention.ms", http.StatusOK, "log.retention.hours applies instead")

	s.do("config set broker all log.retention.ms=2d")
	requireAll(t, s.do("config list broker all"), "superseded by log.retention.ms")

	// A stronger source wins over a synonym in a weaker one.
	s.do("config set broker 1 log.retention.hours=72 log.roll.hours=3")
	requireAll(t, s.do("config get topic orders retention.ms segment.ms"), "retention.ms=259200000\n", "segment.ms=10800000\n")
	requireAll(t, s.do("config get broker 1 log.retention.ms log.roll.ms"), "log.retention.ms=259200000\n", "log.roll.ms=10800000\n")
}

func TestConsoleRejectsAnOffsetPastTheEnd(t *testing.T) {
	t.Parallel()
	s := newConsoleSettingsSite(t)
	s.do("topic create orders --partitions 2")
	succeed(t, s.script, "a\nb\nc\n", "produce", "orders", "--partition", "1")
	for _, route := range []string{"/ui/records", "/v1/console/records", "/v1/console/records-export"} {
		get := "GET " + route + "?topic=orders&from="
		s.console(get+"1799498000000", http.StatusBadRequest, "read as an offset", "@1799498000000", "2027-01-09T12:33:20Z")
		s.console(get+"4&q=a", http.StatusBadRequest, "end at offset 3")
		s.console(get+"1&partition=0", http.StatusBadRequest, "end at offset 0")
		s.console(get+"2", http.StatusOK)
		s.console(get+"3", http.StatusOK)
	}
	s.do("group reset billing --topic orders --to start --execute")
	s.console("GET /ui/reset-offsets?group=billing&to=1799498000000", http.StatusBadRequest, "read as an offset")
	s.console("GET /ui/reset-offsets?group=billing&to=2", http.StatusOK)
}
