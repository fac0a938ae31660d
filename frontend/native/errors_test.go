package native

import (
	"strings"
	"testing"

	"ringlog/group"
	wire "ringlog/internal/nativewire"
)

func TestResponseWithAnOverlongStringBecomesAFailure(t *testing.T) {
	response := &wire.Group{Members: []wire.GroupMember{{ClientID: strings.Repeat("x", wire.StringBytesMax+1)}}}
	out := appendResponse(new(wire.Codec), nil, wire.Header{Kind: wire.KindDescribeGroup, ID: 7}, response, nil)
	if len(out) == 0 {
		t.Fatal("no response")
	}
	if h, err := wire.ParseHeader(out); err != nil || h.ID != 7 || h.Code != wire.CodeInvalidRequest || h.Length != len(out) {
		t.Errorf("got header %+v and error %v for %d bytes", h, err, len(out))
	}
}

func TestOnlyAMemberIsFencedByAMissingGroup(t *testing.T) {
	for epoch, want := range map[int32]wire.Code{-1: wire.CodeInvalidRequest, 0: wire.CodeInvalidRequest, 1: wire.CodeMemberFenced} {
		if got := codeOf(fenceIfGroupIsGone(wire.Member{Epoch: epoch}, group.ErrGroupNotFound)); got != want {
			t.Errorf("epoch %d: code %d, want %d", epoch, got, want)
		}
	}
}
