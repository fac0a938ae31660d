package extensiontest

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/buffer"
	"ringlog/extension"
	"ringlog/frontend"
)

func TestSessionOperationsNeedKafkasACLs(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+withACLs+"super.users=User:admin", pipelined)
	admin := f.admin()
	check(must(admin.AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
	must(f.log.Append(f.ctx, "t", 0, extension.Record{}, extension.Record{}))
	conn := f.dial("PIPE")
	exchange(t, conn, "who\nput t x\nlogin alice\nwho\n", "true/\nunauthenticated\nok\nfalse/User:alice\n")
	for _, row := range []struct {
		request, want  string
		lesser, needed kadm.ACLOperation
	}{
		{"end t\n", "2\n", kadm.OpDescribeConfigs, kadm.OpDescribe},
		{"at t\n", "0\n", kadm.OpDescribeConfigs, kadm.OpDescribe},
		{"await t\n", "0\n", kadm.OpWrite, kadm.OpRead},
		{"put t x\n", "2\n", kadm.OpRead, kadm.OpWrite},
		{"trim t\n", "1\n", kadm.OpWrite, kadm.OpDelete},
		{"delete t\n", "ok\n", kadm.OpAlter, kadm.OpDelete},
	} {
		grant := func(op kadm.ACLOperation) {
			must(admin.DeleteACLs(f.ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternAny)))
			must(admin.CreateACLs(f.ctx, kadm.NewACLs().Topics("t").Allow("User:alice").Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)))
		}
		grant(row.lesser)
		exchange(t, conn, row.request, "denied\n")
		grant(row.needed)
		exchange(t, conn, row.request, row.want)
	}
	if topics := must(f.log.Topics(f.ctx)); len(topics) > 0 {
		t.Errorf("after the deletion there are %v", topics)
	}
}

func TestOffsetAtAndAwait(t *testing.T) {
	t.Parallel()
	f := start(t, "num.partitions=2")
	now := time.Now()
	must(f.log.Append(f.ctx, "t", 0, extension.Record{Timestamp: now.Add(-time.Minute)}, extension.Record{Timestamp: now}))
	for at, want := range map[time.Time]int64{{}: 0, now.Add(-time.Second): 1, now.Add(time.Second): 2} {
		if got := must(f.log.OffsetAt(f.ctx, "t", 0, at)); got != want {
			t.Errorf("at %v: offset %d, want %d", at, got, want)
		}
	}
	cursors := []extension.Cursor{{Topic: "t", Offset: 2}, {Topic: "t", Partition: 1}}
	if ready := must(f.log.Await(f.ctx, time.Millisecond, cursors...)); ready != -1 {
		t.Errorf("cursor %d is ready without a record", ready)
	}
	woken := make(chan int)
	go func() { woken <- must(f.log.Await(f.ctx, time.Hour, cursors...)) }()
	must(f.log.Append(f.ctx, "t", 1, extension.Record{}))
	if ready := <-woken; ready != 1 {
		t.Errorf("cursor %d is ready, want 1", ready)
	}
	if _, err := f.log.Await(f.ctx, 0, extension.Cursor{Topic: "t", Offset: extension.Latest}); !errors.Is(err, extension.ErrInvalid) {
		t.Errorf("a wait at Latest: %v", err)
	}
}

// parking greets, and answers a request only when the input ends.
type parking struct {
	conn extension.Conn
	turn frontend.Turn
}

func (*parking) Name() string                   { return "parking" }
func (*parking) PrefixBytes() int               { return 1 }
func (*parking) FrameBytes([]byte) (int, error) { return 1, nil }
func (*parking) Closed(error)                   {}

func (*parking) NewSession(conn frontend.Conn) frontend.Session {
	p := &parking{conn: conn.(extension.Conn)}
	p.conn.Push(frontend.Reply{Parts: [][]byte{[]byte("hello")}})
	return p
}

func (p *parking) Receive(frame *buffer.Buffer, _ []byte) error {
	frame.Release()
	p.turn = p.conn.Turn(nil)
	return nil
}

func (p *parking) InputEnded() { p.turn.Complete(frontend.Reply{Parts: [][]byte{[]byte("ended")}}) }

func TestProtocolPushesFirstAndHearsTheEndOfInput(t *testing.T) {
	t.Parallel()
	conn := start(t, "", extension.Frontend{Name: "PARK", Addr: "127.0.0.1:0", Protocol: &parking{}}).dial("PARK")
	exchange(t, conn, "", "hello")
	exchange(t, conn, "x", "")
	check(conn.(interface{ CloseWrite() error }).CloseWrite())
	got := make([]byte, len("ended"))
	if _, err := conn.Read(got); string(got) != "ended" {
		t.Errorf("got %q, %v", got, err)
	}
}
