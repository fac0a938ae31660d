package server

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"ringlog/group/lag"
)

// groupNameBytesMax is how much of a group's id is shown: as much as a topic's name may have.
const groupNameBytesMax = 249

// groupName is a group's id for JSON and for labels. Kafka lets clients choose any bytes, up to 32 KiB of them: what is
// no text is quoted, and what is too long is cut and told from others by a hash.
func groupName(id string) string {
	if !utf8.ValidString(id) {
		id = strconv.Quote(id)
	}
	if len(id) <= groupNameBytesMax {
		return id
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(id)) // it never fails
	return fmt.Sprintf("%s…%016x", strings.ToValidUTF8(id[:groupNameBytesMax], ""), hash.Sum64())
}

// watchedGroups is how far groups are behind, by their names.
func (s *Server) watchedGroups() lag.Snapshot { return printableGroups(s.broker.LagWatch().Snapshot()) }

// printableGroups returns a copy with the groups' names in place of their ids.
func printableGroups(snapshot lag.Snapshot) lag.Snapshot {
	snapshot.Groups = slices.Clone(snapshot.Groups)
	for i := range snapshot.Groups {
		g := &snapshot.Groups[i]
		*g = g.Renamed(groupName(g.Group))
	}
	slices.SortFunc(snapshot.Groups, func(a, b lag.GroupStanding) int { return cmp.Compare(a.Group, b.Group) })
	return snapshot
}
