package extension

import (
	"bytes"
	"testing"
	"testing/synctest"

	"ringlog/frontend"
)

// heldConn writes a push only when the test says so.
type heldConn struct {
	Conn
	pushes chan frontend.Reply
	ended  bool
}

func (c *heldConn) Ended() bool { return c.ended }

func (c *heldConn) Push(reply frontend.Reply) bool {
	c.pushes <- reply
	return true
}

func newHeldOutbox(budget *batchBudget) (*outbox, *heldConn) {
	o, conn := new(outbox), &heldConn{pushes: make(chan frontend.Reply, 1)}
	o.init(conn, budget)
	return o, conn
}

func TestStuckOutboxesShareABudgetAndDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 1000
		var budget batchBudget
		var stuck []*outbox
		for range count {
			o, _ := newHeldOutbox(&budget)
			stuck = append(stuck, o)
			go func() {
				for message := make([]byte, 1000); o.put(message) == nil; {
				}
			}()
		}
		synctest.Wait()
		held := 0
		for _, o := range stuck {
			held += cap(*o.pooled) + cap(*o.waiting)
		}
		if limit := batchBudgetBytes + count*2*batchBytesMin; held > limit || held < batchBudgetBytes {
			t.Errorf("stuck outboxes hold %d bytes, want from %d to %d", held, batchBudgetBytes, limit)
		}

		healthy, conn := newHeldOutbox(&budget)
		var want, got []byte
		var messages [][]byte
		for i, size := range []int{1, 3000, 3000, 5000, 1, batchBytesMax, 1, 2 * batchBytesMax, 1} {
			messages = append(messages, bytes.Repeat([]byte{byte(i)}, size))
			want = append(want, messages[i]...)
		}
		go func() {
			for _, message := range messages {
				if err := healthy.put(message); err != nil {
					t.Error(err)
				}
			}
		}()
		for len(got) < len(want) {
			synctest.Wait()
			reply := <-conn.pushes
			got = append(got, reply.Parts[0]...)
			reply.Release()
		}
		if !bytes.Equal(got, want) {
			t.Error("the healthy client got other bytes than were sent")
		}

		for _, o := range stuck {
			conn := o.conn.(*heldConn)
			conn.ended = true
			(<-conn.pushes).Release()
		}
		synctest.Wait()
		if used := budget.used.Load(); used != 0 {
			t.Errorf("%d bytes of the budget are in use after all connections have ended", used)
		}
	})
}
