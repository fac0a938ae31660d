package health

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

var (
	// unavoidableLoss matches the problems that need a choice between copies, or whose records are already out of service.
	unavoidableLoss = regexp.MustCompile("each copy may lack|on several disks|another generation|which side is newer|has evicted|tiered storage (has|holds|keeps) ")

	oneCommand = regexp.MustCompile("^[^`{]*`ringlog [^`{]+`[^`{]*\\.$")
	command    = regexp.MustCompile("`.*`")
)

// checkShape requires a summary and a remedy of one sentence each, one command, and a link to a section that exists.
func checkShape(t *testing.T, p Problem) {
	t.Helper()
	const wordsMax = 32
	for _, text := range []string{p.Summary, command.ReplaceAllString(p.Remedy, "COMMAND")} {
		if strings.Contains(text, ". ") || strings.Contains(text, "ringlog ") || strings.Contains(text, "%!") || len(strings.Fields(text)) > wordsMax {
			t.Errorf("%s: want one sentence of up to %d words and no further command, got %q", p.Kind, wordsMax, text)
		}
	}
	if !oneCommand.MatchString(p.Remedy) {
		t.Errorf("%s: want one command in %q", p.Kind, p.Remedy)
	}
	if len(p.Fixes) > 0 && p.Fixes[0].LosesData && !unavoidableLoss.MatchString(p.Summary) {
		t.Errorf("%s: the first fix loses data: %v", p.Summary, p.Fixes[0])
	}
	exports := func(s adminwire.Step) bool { return strings.Contains(s.Note, exportNote) }
	if len(p.Fixes) > 0 && slices.ContainsFunc(p.Fixes[0].Steps, exports) && !strings.Contains(p.Remedy, "acks=1") {
		t.Errorf("%s: the first fix saves acks=1 records, but the remedy omits that: %q", p.Kind, p.Remedy)
	}
	path, anchor, _ := strings.Cut(p.Doc, "#")
	page, err := os.ReadFile("../../" + path)
	if err != nil || !regexp.MustCompile("(?im)^##+ "+strings.ReplaceAll(anchor, "-", "[- ]")+"$").Match(page) {
		t.Errorf("%s: there is no section %q", p.Kind, p.Doc)
	}
}

// TestFactsBecomeProblems checks one problem of every kind. These are the other texts of the same kinds.
func TestEveryVariantHasOneSentenceOneCommandAndALink(t *testing.T) {
	one := adminwire.SalvageCount{Entries: 1}
	brokers := []Broker{
		{FailedLogs: 1, Disks: []Disk{{Reopens: true}}},
		{AwaitedApprovals: []adminwire.StartupWait{{Approval: "a=b"}}},
		{MetadataConflicts: []adminwire.MetadataConflict{{Discarded: true}}},
		{Salvage: adminwire.SalvageCounts{Lost: one, Missing: one}},
		{Withheld: []Withheld{{RenameTo: "a"}, {Copies: []string{"a"}}, {Copies: []string{"a", "b"}}, {Restored: true, Unproven: true},
			{Missing: "a"}, {Missing: "a", Reopens: true, Doubted: true}}},
		{Damage: []adminwire.Damage{{GivenUp: true}, {Successors: []int32{1}}, {Error: "e"}, {State: adminwire.DamageWaiting}, {State: adminwire.DamageWaiting, Absent: []int32{1}},
			{State: adminwire.DamageLost, TrimDeletes: true}, {State: adminwire.DamageLost, Lost: adminwire.Spans{{Last: 1}}, Aborts: 1, Compacted: true}}},
	}
	for _, d := range []Disk{{Reopens: true, Error: "e"}, {OtherContents: true}, {Older: true}, {Older: true, NeedsAccept: true}, {Older: true, Diverged: true}} {
		d.State = adminwire.DiskOffline
		brokers = append(brokers, Broker{Disks: []Disk{d}})
	}
	for cause := range salvageClauses {
		brokers = append(brokers, Broker{Salvage: adminwire.SalvageCounts{Accepted: one}, SalvageCauses: SalvageCauses{Accepted: []string{cause}}})
	}
	for _, b := range brokers {
		problems := Judge(Facts{Brokers: []Broker{b}})
		if len(problems) == 0 {
			t.Errorf("no problem for %+v", b)
		}
		for _, p := range problems {
			checkShape(t, p)
		}
	}
}

func TestSalvageNamesOnlyTheCausesOfItsEntries(t *testing.T) {
	one := adminwire.SalvageCount{Entries: 1}
	problems := Judge(Facts{Brokers: []Broker{{Salvage: adminwire.SalvageCounts{Unresolved: one, Lost: one, Accepted: one, Evicted: one}, SalvageCauses: CausesOf(adminwire.SalvageListing{
		Entries: []adminwire.SalvageEntry{{Reason: "refill"}, {Reason: "divergence"}, {Reason: "refill"}, {Reason: "torn-tail", Accepted: true},
			{Reason: adminwire.SalvageInterrupted, Accepted: true}, {Reason: "trim", Accepted: true, Replayed: true}},
		Evicted: []adminwire.SalvageEntry{{EvictedFor: "space"}, {EvictedFor: "future", Accepted: true}},
	})}}})
	for i, want := range []string{"for the reasons divergence, refill", "because the disk ran out of space", "because recovery found them after a write that was incomplete or corrupt", "because of the reason future"} {
		if !strings.HasSuffix(problems[i].Summary, want) {
			t.Errorf("%q does not end with %q", problems[i].Summary, want)
		}
	}
}

func TestEqualProblemsAreGrouped(t *testing.T) {
	conflicts := []adminwire.MetadataConflict{{NodeID: 7, Directory: "/a", Summary: "user: 1"}, {NodeID: 8, Directory: "/b", Summary: "user: 1"}}
	got := ""
	for _, g := range Grouped(Judge(Facts{
		Brokers:    []Broker{{ID: 1, MetadataConflicts: conflicts, LeftOverLogs: 1}, {ID: 2, LeftOverLogs: 5}, {ID: 3, LeftOverLogs: 1}},
		Partitions: []Partition{{Topic: "t", Disputed: true, DisputedOffsets: 4}},
	})) {
		got += fmt.Sprintln(g.Lines, len(g.Fixes), g.Losses)
	}
	const want = `[each of nodes 7 and 8 holds metadata changes that the quorum lacks (user: 1), and serves nothing] 3 []
[1 partitions have a follower with committed records that the leader lacks] 2 [4 offsets that only a follower has]
[each of brokers 1 and 3 has 1 left-over log(s) broker 2 has 5 left-over log(s)] 4 []
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
