package main

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"ringlog/server/servertest"
)

func TestReceiptIsMailedAfterAFailure(t *testing.T) {
	broker := servertest.Start(t, servertest.Options{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var attempts atomic.Int32
	mailed := make(chan string, 1)
	send := func(order, address string) error {
		if attempts.Add(1) == 1 {
			return errors.New("the mail server is busy")
		}
		mailed <- order + " to " + address
		return nil
	}
	stopped := make(chan error, 1)
	go func() {
		stopped <- run(t.Context(), broker.NativeAddrs(), listener, send)
		close(stopped)
	}()
	t.Cleanup(func() { <-stopped }) // the shop stops before the broker does

	url := "http://" + listener.Addr().String() + "/orders/order-1"
	response, err := http.Post(url, "text/plain", strings.NewReader("ada@example.com"))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatal(response.Status)
	}
	select {
	case got := <-mailed:
		if want := "order-1 to ada@example.com"; got != want {
			t.Errorf("mailed %q, want %q", got, want)
		}
	case err := <-stopped:
		t.Fatal(err)
	}
}
