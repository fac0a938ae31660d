package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/extension"
	"ringlog/server"
	"ringlog/server/servertest"
)

func start(t *testing.T, settings map[string]string) *server.Server {
	return servertest.Start(t, servertest.Options{Settings: settings, Frontends: []extension.Frontend{redis("127.0.0.1:0")}}).Server(1)
}

type link struct {
	net.Conn
	t *testing.T
}

func dial(t *testing.T, broker *server.Server) link {
	conn, err := net.Dial("tcp", broker.FrontendAddr("REDIS").String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(2 * time.Minute))
	return link{conn, t}
}

// expect sends commands and compares the replies, in which a space stands for CRLF and an underscore for a space.
func (l link) expect(commands, want string) {
	l.t.Helper()
	if commands != "" {
		io.WriteString(l, commands)
	}
	want = strings.NewReplacer(" ", "\r\n", "_", " ").Replace(want)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(l, got); string(got) != want {
		l.t.Fatalf("%.200q: got %.200q, %v; want %.200q", commands, got, err, want)
	}
}

const first, second = "*2 $3 1-0 *2 $1 f $1 a ", "*2 $3 2-0 *4 $1 f $1 b $5 value $1 c "

func TestStreams(t *testing.T) {
	broker := start(t, nil)
	c := dial(t, broker)
	c.expect("*1\r\n$4\r\nPING\r\nECHO x\nXLEN s\nXRANGE s - +\nXREAD STREAMS s 0\n", "+PONG $1 x :0 *0 *-1 ")
	c.expect("XADD s * f a\nPING\nXADD s * f b value c\nXLEN s\n", "$3 1-0 +PONG $3 2-0 :2 ")
	c.expect("XRANGE s - +\nXRANGE s (1-0 2\nXRANGE s 0 + COUNT 1\n", "*2 "+first+second+"*1 "+second+"*1 "+first)
	c.expect("XRANGE s 1-1 (2-0\nXRANGE s 1-1 (2\nXRANGE s 2 18446744073709551615\n", "*0 *1 "+second+"*1 "+second)
	c.expect("XREAD COUNT 1 STREAMS none s 0 0-0\nXREAD BLOCK 1 STREAMS s $\n", "*1 *2 $1 s *1 "+first+"*-1 ")
	c.expect("XREAD STREAMS s\nXRANGE s x +\nXREAD STREAMS s +\n", "-ERR_syntax_error -ERR_invalid_stream_ID -ERR_invalid_stream_ID ")

	blocked := dial(t, broker)
	blocked.expect("XADD t * f a\nXREAD BLOCK 0 STREAMS s t 2 1\n", "$3 1-0 ")
	c.expect("XADD t * f b value c\n", "$3 2-0 ")
	blocked.expect("XREAD BLOCK 0 STREAMS u 0\n", "*1 *2 $1 t *1 "+second)
	c.expect("XADD u * f a\n", "$3 1-0 ")
	blocked.expect("", "*1 *2 $1 u *1 "+first)

	if _, err := broker.Log().Trim(t.Context(), "s", 0, 1); err != nil {
		t.Fatal(err)
	}
	c.expect("XLEN s\nXREAD STREAMS s 0\n", ":1 *1 *2 $1 s *1 "+second)
}

func TestLargeReply(t *testing.T) {
	const count = 40
	c := dial(t, start(t, nil))
	value := strings.Repeat("x", 500_000)
	var entries strings.Builder
	for i := range count {
		id := fmt.Sprint(i+1, "-0")
		c.expect(largeAdd(len(value)), fmt.Sprintf("$%d %s ", len(id), id))
		fmt.Fprintf(&entries, "*2 $%d %s *2 $1 f $%d %s ", len(id), id, len(value), value)
	}
	c.expect("XRANGE s - +\n", fmt.Sprintf("*%d %s", count, &entries))
	c.expect("XREAD STREAMS s 0\nPING\n", fmt.Sprintf("*1 *2 $1 s *%d %s+PONG ", count, &entries))
}

func TestLogin(t *testing.T) {
	const password = "a-long-password"
	broker := start(t, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,REDIS:SASL_PLAINTEXT",
		"ringlog.bootstrap.user":         "default:" + password,
	})
	dial(t, broker).expect("AUTH wrong\n", "-NOAUTH_")
	dial(t, broker).expect("XADD s * f a\nAUTH "+password+"\nXADD s * f a\n", "-NOAUTH_unauthenticated:_log_in_with_AUTH +OK $3 1-0 ")
	dial(t, broker).expect("AUTH default "+password+"\nXLEN s\n", "+OK :1 ")
	dial(t, broker).expect("HELLO 3 AUTH default wrong\n", "-NOAUTH_")
	dial(t, broker).expect("HELLO 3\nINFO\nMULTI\n", strings.Repeat("-NOAUTH_unauthenticated:_log_in_with_AUTH ", 3))
	dial(t, broker).expect("HELLO 3 AUTH default "+password+" SETNAME n\nXLEN s\n", "%6 "+greeting(3)+":1 ")
}

func greeting(version int) string {
	return fmt.Sprintf("$6 server $7 ringlog $7 version $5 6.2.0 $4 mode $10 standalone $4 role $6 master $2 id :0 $5 proto :%d ", version)
}

func TestHandshake(t *testing.T) {
	c := dial(t, start(t, nil))
	c.expect("HELLO\nCLIENT SETINFO LIB-NAME x\nclient setname n\nXADD s * f a\n", "*12 "+greeting(2)+"+OK +OK $3 1-0 ")
	c.expect("HELLO 4\nHELLO 3 AUTH x\nXREAD STREAMS s 1\n", "-NOPROTO_unsupported_protocol_version -ERR_syntax_error *-1 ")
	c.expect("HELLO 3\nHELLO\nXREAD STREAMS s 0\n", "%6 "+greeting(3)+"%6 "+greeting(3)+"%1 $1 s *1 "+first)
	io.WriteString(c, "XREAD STREAMS s 1\nINFO\nQUIT\n")
	want := fmt.Sprintf("_\r\n$%d\r\n%s\r\n+OK\r\n", len(info), info)
	if got, err := io.ReadAll(c); string(got) != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestTransaction(t *testing.T) {
	c := dial(t, start(t, nil))
	c.expect("MULTI\nEXEC\nEXEC\n", "+OK *0 -ERR_EXEC_without_MULTI ")
	c.expect("MULTI\nXADD s * f x\nDISCARD\nXLEN s\n", "+OK +QUEUED +OK :0 ")
	c.expect("XADD s * f a\nMULTI\nXADD s * f b value c\nXADD s * f d\nEXEC\n", "$3 1-0 +OK +QUEUED +QUEUED *2 $3 2-0 $3 3-0 ")
	c.expect("XRANGE s - 2\n", "*2 "+first+second)
}

func largeAdd(bytes int) string {
	return fmt.Sprintf("*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$1\r\n*\r\n$1\r\nf\r\n$%d\r\n%s\r\n", bytes, strings.Repeat("x", bytes))
}

func TestRejectedTransactionStoresNothing(t *testing.T) {
	broker := start(t, nil)
	for _, command := range []string{"XADD t * f a\n", "XADD s 1-0 f a\n", "XADD\n", "XLEN s\n", "ECHO s * f a\n", "MULTI\n", largeAdd(transactionBytesMax)} {
		c := dial(t, broker)
		io.WriteString(c, "MULTI\nXADD s * f a\n"+command+"XADD s * f b\nEXEC\nXLEN s\nXLEN t\nQUIT\n")
		got, _ := io.ReadAll(c)
		if !regexp.MustCompile(`^\+OK\r\n\+QUEUED\r\n-ERR .*\n\+QUEUED\r\n-EXECABORT .*\n:0\r\n:0\r\n\+OK\r\n$`).Match(got) {
			t.Errorf("%.40q: got %q", command, got)
		}
	}
}

// The pipelined entries before it must not push a part of the largest transaction into another batch.
func TestTransactionIsOneBatch(t *testing.T) {
	broker := start(t, nil)
	const entry = "XADD s * f a\n"
	const count = transactionBytesMax / len(entry)
	c := dial(t, broker)
	go io.WriteString(c, largeAdd(900_000)+"MULTI\n"+strings.Repeat(entry, count)+"EXEC\n")
	c.expect("", fmt.Sprintf("$3 1-0 +OK %s*%d $3 2-0 ", strings.Repeat("+QUEUED ", count), count))

	batches := make(batchSizes, count)
	consumer, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr().String()), kgo.ConsumeTopics("s"), kgo.WithHooks(batches))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	for read := 0; read <= count; {
		read += consumer.PollFetches(t.Context()).NumRecords()
	}
	if before, size := <-batches, <-batches; before != 1 || size != count {
		t.Errorf("the batches have %d and %d records, want 1 and %d", before, size, count)
	}
}

// Several batches could be stored in part, or with another client's entries between them.
func TestTransactionBeyondTheTopicsBatchLimitStoresNothing(t *testing.T) {
	c := dial(t, start(t, map[string]string{"message.max.bytes": "4096"}))
	entry := largeAdd(1500)
	c.expect("MULTI\n"+entry+entry+"EXEC\n", "+OK +QUEUED +QUEUED *2 $3 1-0 $3 2-0 ")
	io.WriteString(c, "MULTI\n"+entry+entry+entry+"EXEC\nXLEN s\nQUIT\n")
	got, _ := io.ReadAll(c)
	if !regexp.MustCompile(`QUEUED\r\n-ERR .*max.message.bytes.*\n:2\r\n`).Match(got) {
		t.Errorf("got %q", got)
	}
}

// batchSizes receives the number of records in each batch that a consumer reads.
type batchSizes chan int

func (b batchSizes) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	b <- batch.NumRecords
}

func TestMalformedCommandGetsAnErrorAfterEarlierReplies(t *testing.T) {
	broker := start(t, nil)
	for command, want := range map[string]string{
		"*1\r\n$-2\r\n":                  "protocol_error:_invalid_bulk_length",
		"*1\r\n$9223372036854775807\r\n": "protocol_error:_invalid_bulk_length",
		"*x\r\n":                         "Protocol_error:_invalid_multibulk_length",
		strings.Repeat("a ", 2049):       "protocol_error:_too_big_inline_request",
	} {
		c := dial(t, broker)
		c.expect("PING\n"+command, "+PONG -ERR_"+want+" ")
		if rest, _ := io.ReadAll(c); len(rest) > 0 {
			t.Errorf("%.40q: %q follows the error", command, rest)
		}
	}
}

// The reader stands at the marker of one transaction, and the next one is open.
func TestReadDoesNotWaitForATransaction(t *testing.T) {
	broker := start(t, map[string]string{"transaction.state.log.num.partitions": "1"})
	c := dial(t, broker)
	c.expect("XADD s * f a\n", "$3 1-0 ")
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr().String()), kgo.TransactionalID("sink"), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	begin := func() error {
		return cmp.Or(producer.BeginTransaction(), producer.ProduceSync(t.Context(), &kgo.Record{Topic: "s"}).FirstErr())
	}
	if err := cmp.Or(begin(), producer.EndTransaction(t.Context(), kgo.TryCommit), begin()); err != nil {
		t.Fatal(err)
	}
	c.expect("XREAD STREAMS s 2\n", "*-1 ")
}
