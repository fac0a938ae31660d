package mirrortest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/mirror"
	"ringlog/group/queuetag"
	"ringlog/internal/base/wallclock"
)

func awaitOffset(s *Site, group, topic string, want int64) {
	s.Helper()
	s.Until("the offset of "+group, func() error {
		offsets, err := s.Admin.FetchOffsets(s.Ctx, group)
		if got, ok := offsets.Lookup(topic, 0); err != nil || !ok || got.At != want || len(offsets) != 1 {
			return fmt.Errorf("%v, %v", offsets, err)
		}
		return nil
	})
}

func TestNewMirrorCopiesTheGroupsOfItsTopics(t *testing.T) {
	t.Parallel()
	source, east := standalone(t)
	_, west := standalone(t)
	for _, topic := range []string{"orders", "other"} {
		east.CreateTopic(topic, 1)
		write(east, east.Client(), topic, "a", "b", "c")
		east.Check(east.Admin.CommitAllOffsets(east.Ctx, "billing", offsetOf(topic, 1)))
	}
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "unrelated", offsetOf("other", 1)))
	request := mirror.Request{Op: mirror.OpCreate, Name: Name, Source: []string{east.Brokers}, TopicPattern: new("orders"), IntervalMillis: new(int64(200))}
	_, err := mirror.Send(west.Ctx, west.Client(), request)
	west.Check(err)
	awaitOffset(west, "billing", "orders", 1)
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "later", offsetOf("orders", 2)))
	awaitOffset(west, "later", "orders", 2)
	if groups, err := west.Admin.ListGroups(west.Ctx); err != nil || len(groups) != 2 {
		t.Errorf("the copy has the groups %v, %v", groups.Groups(), err)
	}

	east.Client(kgo.ConsumerGroup("uncommitted"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()).PollFetches(east.Ctx)
	west.Mirror("set", "--groups", "billing|uncommitted")
	const gaps = "offset reset applies: later, uncommitted"
	awaitNote(west, gaps)
	source.Kill()
	awaitNote(west, "are not followed")
	expectNotes(west, west.Mirror("failover").Mirrors[0].Notes, gaps)
}

func TestMirrorWithoutGroupsStaysSo(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	west.Copy(east, "--groups", "")
	if m := west.Mirror("set", "--interval", "1s").Mirrors[0]; m.GroupPattern != "" {
		t.Errorf("it copies the groups %q", m.GroupPattern)
	}
}

func TestMirrorSaysThatItsUserMayNotSeeGroups(t *testing.T) {
	t.Parallel()
	_, east := standalone(t, withACLs...)
	_, west := standalone(t)
	east.CreateTopic("orders", 1)
	write(east, east.Client(), "orders", "a")
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "billing", offsetOf("orders", 1)))
	const hidden = "lacks Describe on the source cluster"
	create := []string{"--source", east.Brokers, "--topics", "orders", "--interval", "200ms"}
	if created := west.Mirror("create", create...); strings.Contains(fmt.Sprint(created.Notes), hidden) || created.Mirrors[0].GroupPattern != mirror.AllGroups {
		t.Errorf("with all rights: %+v", created)
	}
	west.Mirror("delete", "--discard")

	east.Command("acl create --allow-principal alice --operation read --group billing")
	west.Mirror("create", create...)
	west.AwaitEnd("orders", 1)
	awaitNote(west, "lacks Describe on these groups, so their offsets are not copied: billing")
	refused, err := west.Try("promote", "--give-up-after", "1h")
	if err == nil || !strings.Contains(err.Error(), "not copied: billing") {
		t.Errorf("promote: %+v, %v", refused, err)
	}
	west.Mirror("set", "--groups", "other")
	awaitNote(west, "--groups 'other' matches none")
	if notes := west.Mirror("status").Mirrors[0].Notes; strings.Contains(fmt.Sprint(notes), "not copied: billing") {
		t.Errorf("after the remedy: %q", notes)
	}
	west.Mirror("delete", "--discard")

	east.Command("acl create --allow-principal alice --operation describe --cluster")
	expectNotes(west, west.Mirror("create", create...).Notes, hidden)
	west.AwaitEnd("orders", 1)
	awaitNote(west, hidden)
}

// The source's clock is eight days behind, so its commits look that old.
func TestOverdueGroupIsCopiedWithItsAgeAndNamedAfterARestart(t *testing.T) {
	const age = 8 * 24 * time.Hour
	target, west := standalone(t)
	clock := filepath.Join(t.TempDir(), "clock")
	west.Check(wallclock.WriteSynchronizedOffset(clock, -age))
	t.Setenv(wallclock.Variable, clock)
	source, east := standalone(t)
	east.CreateTopic("orders", 1)
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "monthly", offsetOf("orders", 0)))
	west.Copy(east)
	awaitOffset(west, "monthly", "orders", 0)

	request := kmsg.NewPtrOffsetFetchRequest()
	request.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "monthly", MemberEpoch: -1}}
	queuetag.Set(&request.Groups[0].UnknownTags, queuetag.Export{})
	response, err := request.RequestWith(west.Ctx, west.Client())
	west.Check(err)
	commit, ok := queuetag.Get[queuetag.Commit](&response.Groups[0].Topics[0].Partitions[0].UnknownTags)
	if copied := time.Since(time.UnixMilli(commit.Millis)); !ok || copied < age-time.Hour {
		t.Errorf("the copy is %v old", copied)
	}

	source.Kill()
	west.Check(wallclock.WriteSynchronizedOffset(clock, 0))
	target.Kill()
	target.Restart()
	awaitOffset(west, "monthly", "orders", 0)
	expectNotes(west, west.Mirror("failover").Mirrors[0].Notes, "only these groups have copied positions", "monthly")
}
