package opstest

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/devcert"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const idleClients, descriptorLimit = 1200, 1024

// crowd is clients that greet a port and then stay idle.
type crowd struct {
	conns  []net.Conn
	ended  []chan struct{} // of each greeting
	served atomic.Int64
}

func newCrowd(t *testing.T, address string, greet func(net.Conn) error) *crowd {
	c := new(crowd)
	t.Cleanup(c.leave)
	for range idleClients {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		must(t, err)
		must(t, conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
		ended := make(chan struct{})
		c.conns, c.ended = append(c.conns, conn), append(c.ended, ended)
		go func() {
			defer close(ended)
			if greet(conn) == nil {
				c.served.Add(1)
			}
		}()
	}
	return c
}

func (c *crowd) leave() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

func greetKafka(conn net.Conn) error {
	_, err := ringlogtest.Exchange[*kmsg.ApiVersionsResponse](conn, kmsg.NewPtrApiVersionsRequest())
	return err
}

func greetHTTP(conn net.Conn) error {
	if _, err := io.WriteString(conn, "GET /v1/topics HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		return err
	}
	_, err := http.ReadResponse(bufio.NewReader(conn), nil)
	return err
}

func (s *site) awaitAdminPage(n *devcluster.Node, path, want string) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), want, func(context.Context) error {
		response, err := http.Get("http://" + n.Admin + path)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if page, _ := io.ReadAll(response.Body); !strings.Contains(string(page), want) {
			return fmt.Errorf("%s has no %q", path, want)
		}
		return nil
	}))
}

// addTLSListener returns the client's configuration and the broker's settings.
func addTLSListener(t *testing.T, n *devcluster.Node, address string) (*tls.Config, []string) {
	keys := filepath.Join(t.TempDir(), "broker.pem")
	ca, err := devcert.Issue(keys+".ca", "ca", time.Now().Add(time.Hour), nil)
	must(t, err)
	_, err = devcert.Issue(keys, "broker", time.Now().Add(time.Hour), ca)
	must(t, err)
	n.Argv[slices.Index(n.Argv, "--kafka-addr")+1] = "PLAINTEXT://" + n.Kafka + ",SSL://" + address
	return &tls.Config{InsecureSkipVerify: true}, []string{"ssl.keystore.location=" + keys}
}

func TestIdleClientsLeaveDescriptorsForStorage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, port string
		partitions int
		settings   []string
	}{
		{"gnet", "kafka", 100, []string{"shards=2", "io=portable"}},
		{"hosted", "kafka", 100, []string{"shards=2"}},
		{"stream", "kafka", 100, []string{"ringlog.network.engine=stream"}},
		{"more partitions than descriptors", "kafka", 1100, nil},
		{"TLS", "tls", 100, nil},
		{"HTTP", "http", 100, nil},
		{"silent on every port", "all", 100, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "hosted" {
				testenv.SoakOnly(t)
			}
			s, n, _ := layOutBroker(t, 1, c.port == "all")
			address, greet := n.Kafka, greetKafka
			switch other := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0]); c.port {
			case "http":
				address, greet, c.settings = other, greetHTTP, []string{"http-addr=" + other}
			case "tls":
				var config *tls.Config
				config, c.settings = addTLSListener(t, n, other)
				address, greet = other, func(conn net.Conn) error { return greetKafka(tls.Client(conn, config)) }
			}
			n.Argv = slices.Concat([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d; exec "$@"`, descriptorLimit), "sh"}, argvWith(n, c.settings...))
			must(t, n.Start(t.Context()))
			s.run(fmt.Sprint("topic create orders -p ", c.partitions), "")
			producer := s.client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
			produce := func(records int) {
				batch := make([]*kgo.Record, records)
				for i := range batch {
					batch[i] = &kgo.Record{Topic: "orders", Value: make([]byte, 100)}
				}
				must(t, producer.ProduceSync(t.Context(), batch...).FirstErr())
			}
			produce(1)

			if c.port == "all" {
				var crowds []*crowd
				for _, address := range []string{n.Kafka, n.Native, n.Peer, n.Admin} {
					crowds = append(crowds, newCrowd(t, address, func(net.Conn) error { return nil }))
				}
				produce(3000)
				s.run("topic create other", "") // silent connections give way
				for _, idle := range crowds {
					idle.leave()
				}
			} else {
				idle := newCrowd(t, address, greet)
				must(t, devcluster.Await(t.Context(), "the first clients", func(context.Context) error {
					if served := idle.served.Load(); served < 400 {
						return fmt.Errorf("%d are served", served)
					}
					return nil
				}))
				produce(3000) // without retries, to logs that have no open file
				s.awaitAdminPage(n, "/metrics", "ringlog_network_listeners_waiting 1\n")
				s.awaitAdminPage(n, "/healthz", "new connections wait")
				produce(3000)
				s.awaitAdminPage(n, "/metrics", `ringlog_problems{kind="connections-waiting",severity="warning"} 1`)
				before := idle.served.Load()
				for i, conn := range idle.conns {
					<-idle.ended[i]
					conn.Close()
				}
				if later := idle.served.Load() - before; before >= descriptorLimit || later < idleClients-descriptorLimit {
					t.Errorf("%d clients were served at first, and %d when those left", before, later)
				}
			}
			s.run("cluster status", "")
			log, err := os.ReadFile(n.Log)
			must(t, err)
			if text := string(log); strings.Contains(text, "too many open files") || !strings.Contains(text, "new connections wait:") {
				t.Errorf("log: %s", n.LogTail(20))
			}
		})
	}
}
