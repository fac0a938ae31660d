package mirrortest

import (
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestStreamsGroupMovesWithItsOffsets(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("orders", 1)
	write(east, east.Client(), "orders", "a", "b")
	ringlogtest.JoinStreams(t, east.Client().Broker(1), "unrelated", "thread", "missing")
	ringlogtest.JoinStreams(t, east.Client().Broker(1), "fresh", "thread", "orders")
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "app", offsetOf("orders", 1)))
	member := ringlogtest.JoinStreams(t, east.Client().Broker(1), "app", "thread", "orders", "missing")
	west.Copy(east)
	west.AwaitEnd("orders", 2)
	west.rejects("group app still has members at the source (NotReady)", "promote", "--give-up-after", "0")

	member.Leave()
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "app", offsetOf("orders", 2)))
	if notes := strings.Join(west.Mirror("promote").Notes, "\n"); !strings.Contains(notes, "group fresh has members") || strings.Contains(notes, "unrelated") {
		t.Errorf("warnings: %s", notes)
	}
	ringlogtest.JoinStreams(t, west.Client().Broker(1), "app", "thread", "orders")
	if got, err := west.Admin.FetchOffsets(west.Ctx, "app"); err != nil || got["orders"][0].At != 2 {
		t.Errorf("the group has %+v: %v", got, err)
	}
}
