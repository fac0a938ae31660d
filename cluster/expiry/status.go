package expiry

import (
	"fmt"
	"maps"

	"ringlog/internal/adminwire"
)

// Status describes the last round. It leaves HeldBy to the caller.
func (k *Keeper) Status() adminwire.Expiry {
	nowMillis, runs := k.time.At(k.round.WallMillis, k.round.At)
	status := adminwire.Expiry{NowMillis: nowMillis, Confirmed: k.confirmed}
	if !runs {
		status.Paused, status.Detail = k.explainPause()
		status.PausedSeconds = (k.round.At - k.pausedAt) / second
	}
	if k.time.basis < borrowed {
		return status
	}
	status.OffsetMillis = k.ownOrigin() - k.time.origin
	status.WrongClocks = map[int32]int64{k.id: status.OffsetMillis}
	for id, r := range k.round.Readings { // any order: the result is a map
		status.WrongClocks[id] = r.origin() - k.time.origin
	}
	maps.DeleteFunc(status.WrongClocks, func(_ int32, offset int64) bool { return near(offset, 0, toleranceMillis) })
	return status
}

func (k *Keeper) explainPause() (adminwire.PauseCause, string) {
	if len(k.round.Held) > 0 {
		return adminwire.PauseMetadataConflict, fmt.Sprintf("nodes %v hold metadata changes that may keep data longer; resolve that first", k.round.Held)
	}
	if k.time.basis == sole {
		return adminwire.PauseClockGap, fmt.Sprintf("its clock is %s the time that it last knew and is not synchronized, so it waits another %s",
			adminwire.DescribeOffset(k.ownOrigin()-k.time.origin), adminwire.DescribeMillis(k.waitLeft()))
	}
	if k.behind {
		return adminwire.PauseMetadataBehind, "its metadata is behind that of other nodes; check its connection to the controllers"
	}
	if k.cutOff {
		return adminwire.PauseUnreachable, "it reaches no majority of the voters, so it may not know that a retention was raised"
	}
	if k.round.At < k.majorityUntil && !k.settingsAgreed() {
		return adminwire.PauseSettings, fmt.Sprintf("the retention settings of brokers %v are unknown", k.unknownBrokers())
	}
	if id, offset, found := k.dissenter(k.ownOrigin()); found {
		return adminwire.PauseClocksDiffer, fmt.Sprintf("no majority agrees on the time, and the clock of node %d is %s its own", id, adminwire.DescribeOffset(offset))
	}
	return adminwire.PauseUnreachable, fmt.Sprintf("only %d of %d nodes tell their time", len(k.round.Readings)+1, len(k.round.Members))
}
