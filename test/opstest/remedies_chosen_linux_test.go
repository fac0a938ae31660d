package opstest

// These causes need a later fix, or several in a row. Each scenario chooses a fix by its printed condition, as an operator
// who knows the state of the hardware would, and performs its printed steps.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
	"ringlog/test/kit/testenv"
)

// chores maps words of a manual step to what the operator then does.
type chores map[string]func()

func (c chores) do(note string) {
	for words, chore := range c {
		if strings.Contains(note, words) {
			chore()
			delete(c, words)
		}
	}
}

// awaitProblem returns a problem of the kind that has the text in its summary, remedy or fixes.
func (in *incident) awaitProblem(kind health.Kind, text string) (found health.Problem) {
	in.t.Helper()
	in.awaitCommand(fmt.Sprint(kind, " with ", text), func(ctx context.Context) error {
		output, _ := in.command(ctx, append(in.asked.argv("cluster status --json"), "--timeout", "6s")).Output()
		var status struct{ Findings []health.Problem }
		_ = json.Unmarshal(output, &status)
		var seen []string
		for _, found = range status.Findings {
			if found.Kind == kind && strings.Contains(fmt.Sprint(found.Summary, found.Remedy, found.Fixes), text) {
				return nil
			}
			seen = append(seen, fmt.Sprint(found.Kind, ": ", found.Summary, ": ", found.Remedy))
		}
		return fmt.Errorf("status has %q", seen)
	})
	return found
}

// resolve follows the first fix that has the condition. It must ask for all chores, and state a loss if any records are lost.
func (in *incident) resolve(kind health.Kind, condition string, manual chores, lost ...string) {
	in.t.Helper()
	fixes := in.awaitProblem(kind, condition).Fixes
	at := slices.IndexFunc(fixes, func(f adminwire.Fix) bool { return strings.Contains(f.When, condition) })
	if at < 0 || len(lost) > 0 && !fixes[at].LosesData {
		in.t.Fatalf("no fix for %q that may lose %v: %v", condition, lost, fixes)
	}
	in.chores = manual
	if in.apply(kind, fixes[at]); len(manual) > 0 {
		in.t.Fatalf("no step mentions %q", slices.Sorted(maps.Keys(manual)))
	}
	in.acknowledged = slices.DeleteFunc(in.acknowledged, func(value string) bool { return slices.Contains(lost, value) })
}

func (in *incident) launch(nodes ...*devcluster.Node) {
	for _, n := range nodes {
		must(in.t, n.Launch())
	}
}

func (in *incident) launchAll() { in.launch(in.Nodes...) }

// third is neither the victim nor the controller.
func (in *incident) third() *devcluster.Node { return in.Nodes[in.victim.ID%3] }

func onCluster(t *testing.T) *incident     { return startIncident(t, false) }
func onFaultyDisks(t *testing.T) *incident { return startIncident(t, true) }
func onStandalone(t *testing.T) *incident  { return startStandaloneIncident(t, func(*incident) {}) }

func startStandaloneIncident(t *testing.T, prepare func(*incident)) *incident {
	s, n, _ := layOutBroker(t, 1, false)
	in := &incident{site: s, victim: n, healthy: s, asked: s}
	prepare(in)
	must(t, n.Start(t.Context()))
	in.acksOne = in.client()
	for _, topic := range []string{"orders", "single"} {
		in.createOn(topic, n.ID)
		in.produce(in.acksOne, topic, "record-"+topic)
	}
	return in
}

func TestChosenFixLosesOnlyWhatItStates(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for name, c := range map[string]struct {
		start    func(*testing.T) *incident
		scenario func(*incident)
	}{
		"dead only disk":                  {onCluster, (*incident).deadOnlyDisk},
		"dead last copy":                  {onCluster, (*incident).deadLastCopy},
		"last replica gone":               {onCluster, (*incident).lastReplicaGone},
		"broker gone":                     {onClusterWithSpare, (*incident).brokerGone},
		"broker does not rejoin":          {onCluster, (*incident).brokerDoesNotRejoin},
		"broker stays unreachable":        {onCluster, (*incident).brokerStaysUnreachable},
		"majority crashed":                {onCluster, (*incident).majorityCrashed},
		"majority crashed before startup": {onCluster, (*incident).majorityCrashedBeforeStartup},
		"majority lost":                   {onCluster, (*incident).majorityLost},
		"conflict discarded":              {onCluster, (*incident).conflictDiscarded},
		"conflict kept":                   {onCluster, (*incident).conflictKept},
		"unmounted last copy":             {onDedicatedControllers, (*incident).unmountedLastCopy},
		"wrong peers":                     {onUnstartedCluster, (*incident).wrongPeers},
		"new cluster kept":                {onCluster, (*incident).newClusterKept},
		"access review":                   {onClusterWithACLs, (*incident).accessReview},
		"lost marker":                     {onClusterWithFullSalvage, (*incident).lostMarker},

		"dead data disk":                      {onCluster, (*incident).deadDataDisk},
		"failed logs need an unmount":         {onFaultyDisks, (*incident).failedLogsNeedAnUnmount},
		"offline disk is copied":              {onCluster, (*incident).offlineDiskIsCopied},
		"disk is not reopened":                {onCluster, (*incident).diskIsNotReopened},
		"diverged copies":                     {onStandalone, (*incident).divergedCopies},
		"older metadata disk":                 {onFaultyStandalone, (*incident).olderMetadataDisk},
		"given up disk returns":               {onStandalone, (*incident).givenUpDiskReturns},
		"late disk contradicts a log":         {onStandalone, (*incident).lateDiskContradictsALog},
		"logs accepted without a disk":        {onStandalone, (*incident).logsAcceptedWithoutADisk},
		"disk of an interrupted move returns": {onStandalone, (*incident).diskOfAnInterruptedMoveReturns},
		"damaged journal":                     {onCluster, (*incident).damagedJournal},
		"kept batches":                        {onStandalone, (*incident).keptBatches},
		"unreadable journal":                  {onFaultyDisks, (*incident).unreadableJournal},
		"unhealthy with a hung disk":          {onFaultyStandalone, (*incident).unhealthyWithAHungDisk},
		"unhealthy after a metadata write":    {onFaultyStandalone, (*incident).unhealthyAfterAMetadataWrite},
		"intact replica absent":               {onCluster, (*incident).intactReplicaAbsent},

		"unmounted store is unreadable":   {onTiered, (*incident).unmountedStoreIsUnreadable},
		"unmounted store mismatches":      {onTiered, (*incident).unmountedStoreMismatches},
		"newer store":                     {onTiered, (*incident).newerStore},
		"records in neither tier":         {onTiered, (*incident).recordsInNeitherTier},
		"corrupt object without a backup": {onTiered, (*incident).corruptObjectWithoutABackup},
		"objects held for a copy":         {onTiered, (*incident).objectsHeldForACopy},
		"deletion delayed by a reboot":    {onTiered, (*incident).deletionDelayedByAReboot},
		"lost cluster id":                 {onTiered, (*incident).lostClusterID},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := c.start(t)
			c.scenario(in)
			in.expectNothingLost()
		})
	}
}
