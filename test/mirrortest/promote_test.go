package mirrortest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/broker/mirror"
)

func TestPromoteNamesMissingTopicsAndLateCommits(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("orders-a", 1)
	write(east, east.Client(), "orders-a", "a", "b")
	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "billing", offsetOf("orders-a", 1)))
	west.Copy(east)
	west.AwaitEnd("orders-a", 2)
	west.CreateTopic("orders-b", 1)
	east.CreateTopic("orders-b", 1)
	t.Run("a selected topic is missing", func(t *testing.T) {
		NewSite(t, west.binary, west.Brokers).rejects("not promoted:", "promote", "--topics", "orders.*", "--give-up-after", "0")
	})
	west.Mirror("promote", "--topics", "orders-a")
	west.Mirror("promote", "--topics", "orders-a")

	east.Check(east.Admin.CommitAllOffsets(east.Ctx, "billing", offsetOf("orders-a", 2)))
	t.Run("a group commits late", func(t *testing.T) {
		NewSite(t, west.binary, west.Brokers).rejects("group billing had other offsets", "promote", "--topics", "orders-a")
		if got, err := west.Admin.FetchOffsets(west.Ctx, "billing"); err != nil || got["orders-a"][0].At != 2 {
			t.Errorf("the group has %+v: %v", got, err)
		}
	})

	_, err := east.Admin.DeleteTopics(east.Ctx, "orders-b")
	east.Check(err)
	_, err = east.Admin.DeleteGroup(east.Ctx, "billing")
	east.Check(err)
	if notes := fmt.Sprint(west.Mirror("promote").Notes); !strings.Contains(notes, "group billing keeps copied offsets") {
		t.Errorf("the deleted group is not named: %s", notes)
	}
	east.CreateTopic("late", 1)
	west.rejects("topic late exists at the source", "promote")
}

func TestAStoppedTopicKeepsItsRetention(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	_, west := standalone(t)
	east.CreateTopic("t", 1, "retention.ms=-1")
	abort := openTwo(east, "t")
	west.Copy(east)
	west.AwaitEnd("t", 2)
	west.Mirror("pause")
	abort()
	east.Read("t")
	write(east, east.Client(), "t", "b", "c")
	_, err := east.Admin.DeleteRecords(east.Ctx, offsetOf("t", 3))
	east.Check(err)
	west.Mirror("resume")
	west.AwaitState("t", mirror.StateOverrun)

	_, err = east.Admin.AlterTopicConfigs(east.Ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("1")}}, "t")
	east.Check(err)
	west.rejects("t-0 is overrun", "promote", "--give-up-after", "0") // follows the source's settings first
	configs, err := west.Admin.DescribeTopicConfigs(west.Ctx, "t")
	west.Check(err)
	for _, c := range configs[0].Configs {
		if c.Key == "retention.ms" && c.MaybeValue() != "-1" {
			t.Errorf("retention.ms is %s", c.MaybeValue())
		}
	}
}
