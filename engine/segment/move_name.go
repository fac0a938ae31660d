package segment

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// MoveState is the suffix of a directory that belongs to a move between disks. Such a directory is never opened as a log.
type MoveState string

// The states.
const (
	// MoveFuture is the copy on the target disk.
	MoveFuture MoveState = "future"
	// MoveRetired is the source after the move has committed. It proves that the copy with the same token is complete.
	MoveRetired MoveState = "moved"
	// MoveStale is either of them while it is being removed.
	MoveStale MoveState = "stale"
)

// MoveName is the name LOGID.TOKEN.STATE of a directory beside the log directories.
type MoveName struct {
	LogID [16]byte
	// Token tells the attempts to move one log apart.
	Token uint64
	State MoveState
}

// String returns the directory's name.
func (n MoveName) String() string { return fmt.Sprintf("%x.%016x.%s", n.LogID, n.Token, n.State) }

// In returns the name in another state.
func (n MoveName) In(state MoveState) MoveName {
	n.State = state
	return n
}

// ParseMoveName reads what String wrote; ok is false for any other name.
func ParseMoveName(name string) (n MoveName, ok bool) {
	digits, rest, _ := strings.Cut(name, ".")
	token, state, _ := strings.Cut(rest, ".")
	if n.State = MoveState(state); n.State != MoveFuture && n.State != MoveRetired && n.State != MoveStale {
		return MoveName{}, false
	}
	id, _ := hex.DecodeString(digits) // a malformed field fails the comparison below
	copy(n.LogID[:], id)
	n.Token, _ = strconv.ParseUint(token, 16, 64)
	return n, n.String() == name
}
