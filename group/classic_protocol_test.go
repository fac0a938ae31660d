package group

import (
	"strconv"
	"testing"
)

func TestProtocolsOfAJoinAreBounded(t *testing.T) {
	for count, admitted := range map[int]bool{protocolsMax: true, protocolsMax + 1: false} {
		l := newLargeGroup(t, 1)
		join := &Join{GroupID: "other", NewMemberID: "m", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 45_000, ProtocolType: "consumer"}
		for i := range count {
			join.Protocols = append(join.Protocols, Protocol{Name: strconv.Itoa(i)})
		}
		l.ask(join)
		if got := l.machine.group("other") != nil; got != admitted {
			t.Errorf("a member with %d protocols: admitted is %t, want %t", count, got, admitted)
		}
	}
}
