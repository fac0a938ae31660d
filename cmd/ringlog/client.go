package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/hostport"
	"ringlog/internal/base/reqtimeout"
	"ringlog/meta"
	"ringlog/perf/wiretap"
)

// dialTimeoutMax bounds one attempt to connect, whatever --timeout allows for all.
const dialTimeoutMax = 5 * time.Second

// connect opens a client and makes sure that somebody answers, so that a wrong
// address is named within --timeout instead of being retried in silence.
func (app *application) connect(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	addresses, err := app.parseAddresses("--brokers", hostport.KafkaPort, app.brokers)
	if err != nil {
		return nil, err
	}
	if app.timeout <= 0 {
		return nil, usageErrorf("--timeout %s must be positive", app.timeout)
	}
	if app.wait < 0 {
		return nil, usageErrorf("--wait %s is negative", app.wait)
	}
	client, err := app.openClient(addresses, options...)
	if err != nil {
		return nil, err
	}
	if err := app.awaitHello(ctx, client, addresses); err != nil {
		client.Close()
		var (
			kafka *kerr.Error
			known *failure
		)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.As(err, &known):
			return nil, known
		case errors.As(err, &kafka): // somebody did answer
			return nil, fmt.Errorf("connecting to %s: %w", app.brokers, app.auth.Explain(err))
		}
		return nil, app.unreachable(err)
	}
	reachable, cancel := context.WithTimeout(ctx, app.timeout)
	defer cancel()
	if err := app.checkAdvertised(reachable, client); err != nil {
		client.Close()
		return nil, cmp.Or(ctx.Err(), err)
	}
	return client, nil
}

// openClient returns a client that has not contacted any broker yet.
func (app *application) openClient(addresses []string, options ...kgo.Opt) (*kgo.Client, error) {
	options = append([]kgo.Opt{
		kgo.SeedBrokers(addresses...),
		kgo.ClientID("ringlog-cli"),
		kgo.SoftwareNameAndVersion("ringlog", softwareVersion()),
		kgo.Dialer(dialerFor(app.auth.DialTLS(), app.timeout)),
		kgo.RequestTimeoutOverhead(min(app.timeout, reqtimeout.AttemptMax)),
		kgo.RetryTimeout(app.timeout),
		kgo.MetadataMinAge(250 * time.Millisecond), // the default of 5 s would outlast a failover
	}, options...)
	client, err := app.newKafkaClient(options...)
	if err != nil {
		return nil, usageErrorf("%w", err)
	}
	return client, nil
}

// unreachable is the failure to reach any broker of --brokers.
func (app *application) unreachable(err error) error {
	if errors.Is(err, clientauth.ErrNoTicket) {
		return fmt.Errorf("connecting to %s: %w", app.brokers, err)
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return &failure{exitUnreachable, fmt.Errorf("no broker answers at %s: %w", app.brokers, err), securityHint}
	}
	if wiretap.ClosedByPeer(err) {
		return &failure{exitUnreachable, fmt.Errorf("no broker answers at %s: the listener closed the connection", app.brokers), closedHint}
	}
	if f := app.silence(err); f != nil {
		return f
	}
	return &failure{exitUnreachable, fmt.Errorf("no broker answers at %s: %w", app.brokers, rootCause(err)), unreachableHint}
}

// silence returns the failure of a broker that takes connections and does not answer in time, nil if that is not what err comes from. To
// start another one would not help then.
func (app *application) silence(err error) *failure {
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	for _, address := range app.brokerList() {
		connection, err := net.DialTimeout("tcp", address, min(app.timeout, silenceMax))
		if err != nil {
			continue
		}
		_ = connection.Close()
		return &failure{exitUnreachable, fmt.Errorf("%s accepts connections, and does not answer within %s", address, app.timeout),
			"the broker may be hung, suspended or overloaded; on its machine, run: ringlog doctor\n" +
				"to wait longer: --timeout"}
	}
	return nil
}

// rootCause strips the layers that say no more than that a connection failed.
func rootCause(err error) error {
	var operation *net.OpError
	if errors.As(err, &operation) {
		return operation.Err
	}
	return err
}

// checkAdvertised makes sure that some broker can be reached under the address
// that it tells clients to use. One that answers under one address and
// advertises another that cannot be reached from here is the first wall that
// Kafka's users hit, and clients only ever show it as a time-out. A broker of
// several that is down is no reason to stop.
func (app *application) checkAdvertised(ctx context.Context, client *kgo.Client) error {
	brokers, err := clusterstatus.LiveBrokers(ctx, client)
	if err != nil {
		return fmt.Errorf("fetching cluster metadata: %w", err)
	}
	var live []string
	for _, broker := range brokers {
		live = append(live, net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))))
	}
	if len(app.brokerList()) > 1 && len(live) > 0 { // the client would keep trying a seed that hangs
		if err := client.UpdateSeedBrokers(live...); err != nil {
			return err
		}
	}
	var first error
	for i, broker := range brokers {
		address := live[i]
		if slices.Contains(app.brokerList(), address) {
			return nil
		}
		dialer := net.Dialer{Timeout: min(app.timeout, dialTimeoutMax)}
		connection, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			return connection.Close()
		}
		if first == nil {
			first = fmt.Errorf("%s answers, and tells clients to use %s for broker %d, which cannot be reached from here: %w",
				app.brokers, address, broker.NodeID, rootCause(err))
		}
	}
	if first == nil {
		return nil
	}
	return &failure{exitUnreachable, first,
		"on the broker, advertise an address that its clients can reach: ringlog serve --advertised-addr host:port"}
}

// partitionsOf returns the partitions of a topic in order, or a failure that
// says how to create it.
func partitionsOf(ctx context.Context, admin *kadm.Client, topic string) ([]int32, error) {
	topics, err := admin.ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("fetching metadata of topic %q: %w", topic, err)
	}
	detail := topics[topic]
	if detail.Err != nil {
		return nil, topicFailure(ctx, admin, topic, detail.Err)
	}
	return detail.Partitions.Numbers(), nil
}

// isTopicMissing reports whether the cluster says that a topic does not exist.
func isTopicMissing(ctx context.Context, admin *kadm.Client, topic string) bool {
	topics, _ := admin.ListTopics(ctx, topic)
	return isMissing(topics[topic].Err)
}

// topicFailure says of a missing topic which one may be meant and how to create it; other errors pass.
func topicFailure(ctx context.Context, admin *kadm.Client, topic string, err error) error {
	if !isMissing(err) {
		return fmt.Errorf("topic %q: %w", topic, err)
	}
	hint := fmt.Sprintf("create it: ringlog topic create %s\nlist topics: ringlog topic list", topic)
	if present, err := admin.ListTopics(ctx); err == nil { // else the hint has to do without
		delete(present, topic) // it may have come back meanwhile, or have just been deleted
		if similar, ok := meta.Nearest(topic, present.Names()); ok {
			hint = "did you mean: " + similar + "\n" + hint
		}
	}
	return &failure{exitNotFound, fmt.Errorf("there is no topic %q", topic), hint}
}

// joinNumbers prints broker and partition numbers: 1, 2, 3.
func joinNumbers(numbers []int32) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.Itoa(int(n))
	}
	return strings.Join(texts, ", ")
}
