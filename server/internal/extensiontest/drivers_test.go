package extensiontest

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ringlog/client"
)

// outcome is a result in terms that all frontends share, or else an error text.
type outcome string

const (
	accepted outcome = "accepted"
	denied   outcome = "denied"
	tooLarge outcome = "too_large"
	// throttled is a rejection, or for the Kafka and native protocols a request that is held back.
	throttled outcome = "throttled"
)

// user is a client of one frontend. read returns at least count values from the start of partition 0.
type user struct {
	write func(ctx context.Context, topic, value string) outcome
	read  func(topic string, count int) ([]string, outcome)
}

type driver struct {
	name    string
	connect func(c *cluster, name string) user
}

var drivers = []driver{{"kafka", connectKafka}, {"native", connectNative}, {"http", connectHTTP}, {"lines", connectLines}}

func outcomeOf(err error) outcome {
	for cause, result := range map[error]outcome{
		nil: accepted, context.DeadlineExceeded: throttled, kerr.MessageTooLarge: tooLarge, client.ErrTooLarge: tooLarge,
		kerr.TopicAuthorizationFailed: denied, kerr.ClusterAuthorizationFailed: denied, client.ErrDenied: denied,
	} {
		if errors.Is(err, cause) {
			return result
		}
	}
	return outcome(err.Error())
}

func (c *cluster) kafkaClient(name string, options ...kgo.Opt) *kgo.Client {
	kafka := must(kgo.NewClient(append(options, kgo.SeedBrokers(c.nodes[2].kafka), kgo.SASL(plain.Auth{User: name, Pass: password}.AsMechanism()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0), kgo.RequestTimeoutOverhead(patience), kgo.MetadataMinAge(50*time.Millisecond))...))
	c.Cleanup(kafka.Close)
	return kafka
}

func connectKafka(c *cluster, name string) user {
	producer := c.kafkaClient(name)
	return user{
		write: func(ctx context.Context, topic, value string) outcome {
			done := make(chan error, 1)
			producer.Produce(c.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}, func(_ *kgo.Record, err error) { done <- err })
			select {
			case err := <-done:
				return outcomeOf(err)
			case <-ctx.Done():
				return outcomeOf(ctx.Err())
			}
		},
		read: func(topic string, count int) (values []string, _ outcome) {
			if _, err := kadm.NewClient(producer).ListTopics(c.ctx, topic); err != nil { // a consumer would retry a denial
				return nil, outcomeOf(err)
			}
			for consumer := c.kafkaClient(name, kgo.ConsumeTopics(topic)); len(values) < count; check(c.ctx.Err()) {
				consumer.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
			}
			return values, accepted
		},
	}
}

func connectNative(c *cluster, name string) user {
	native := must(client.Dial(c.ctx, client.Config{Brokers: []string{c.nodes[2].native}, SASL: plain.Auth{User: name, Pass: password}.AsMechanism(), RetryTimeout: patience}))
	c.Cleanup(native.Close)
	producer, failure := native.NewProducer(c.ctx, client.ProducerConfig{})
	return user{
		write: func(ctx context.Context, topic, value string) outcome {
			if failure != nil {
				return outcomeOf(failure)
			}
			_, err := producer.Produce(ctx, client.Record{Topic: topic, Value: []byte(value)})
			return outcomeOf(err)
		},
		read: func(topic string, count int) (values []string, _ outcome) {
			consumer, err := native.NewConsumer(c.ctx, client.ConsumerConfig{Topics: []string{topic}})
			for err == nil && len(values) < count {
				var records []client.Record
				records, err = consumer.Poll(c.ctx)
				for _, r := range records {
					values = append(values, string(r.Value))
				}
			}
			return values, outcomeOf(err)
		},
	}
}

func connectHTTP(c *cluster, name string) user {
	entry := *c.fixture
	entry.url = "http://" + c.nodes[2].http
	call := func(request, body string) (values []string, _ outcome) {
		var response struct {
			Records []struct{ Value string }
			Error   struct{ Code outcome }
		}
		text, _ := entry.call(request, body, basic(name, password), raw)
		check(json.Unmarshal([]byte(text[len("200 "):]), &response))
		for _, r := range response.Records {
			values = append(values, r.Value)
		}
		if strings.HasPrefix(text, "200") {
			return values, accepted
		}
		return nil, response.Error.Code
	}
	return user{
		write: func(_ context.Context, topic, value string) outcome {
			_, result := call("POST /v1/topics/"+topic+"/records", value)
			return result
		},
		read: func(topic string, _ int) ([]string, outcome) {
			return call("GET /v1/topics/"+topic+"/partitions/0/records", "")
		},
	}
}

func connectLines(c *cluster, name string) user {
	conn := must(net.Dial("tcp", c.nodes[2].lines))
	c.Cleanup(func() { _ = conn.Close() })
	check(conn.SetDeadline(time.Now().Add(patience)))
	responses := bufio.NewReader(conn)
	call := func(words ...string) (values []string, _ outcome) {
		must(fmt.Fprintln(conn, strings.Join(words, " ")))
		for {
			first, rest, _ := strings.Cut(strings.TrimSpace(must(responses.ReadString('\n'))), " ")
			switch code, _, _ := strings.Cut(rest, ":"); first {
			case "OK":
				return values, accepted
			case "ERR":
				return nil, outcome(code)
			}
			values = append(values, strings.Trim(rest, `"`))
		}
	}
	if _, result := call("AUTH", name, password); result != accepted {
		c.Fatalf("login of %s: %s", name, result)
	}
	return user{
		write: func(_ context.Context, topic, value string) outcome {
			_, result := call("PUT", topic, value)
			return result
		},
		read: func(topic string, _ int) ([]string, outcome) { return call("GET", topic, "0", "0") },
	}
}
