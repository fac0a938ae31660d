// Package census has the requests that the lag monitor sends to group coordinators.
//
// This package is implementation, and can change in any release.
package census

// List lists how large groups are and when they were last used, in the order of their ids from From on. It omits share
// groups. Its response is *Page.
type List struct{ From string }

// Page has some groups of a machine.
type Page struct {
	Groups []Usage
	// More says that there are others, from the id Next on.
	More bool
	Next string
}

// Usage describes one group.
type Usage struct {
	GroupID    string
	Offsets    int
	HasMembers bool
	// UsedMillis is the time of the last commit or of the last member's departure. It is 0 while the group has members.
	UsedMillis int64
}

// PositionsOf asks for the positions of the named groups, as far as they exist. Its response is *group.PositionsPage.
type PositionsOf struct{ GroupIDs []string }
