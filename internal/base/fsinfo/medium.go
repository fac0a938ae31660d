package fsinfo

import (
	"slices"
	"strings"
)

// Medium tells a file from its copies. It has one kind=value word for each property that is known to survive a reboot, a
// power cut and a move of the device to another port or machine. Unlike Place, it omits whatever might not.
type Medium string

// Compare reports whether the two agree or differ in the kinds that both have. Without such a kind, they do neither.
// A value may be a list with commas. Lists that overlap only in part are no evidence.
func (m Medium) Compare(other Medium) (same, different bool) {
	for word := range strings.FieldsSeq(string(m)) {
		kind, values, _ := strings.Cut(word, "=")
		shared := func(value string) bool { return slices.Contains(strings.Split(values, ","), value) }
		for otherWord := range strings.FieldsSeq(string(other)) {
			if otherWord == word {
				same = true
			} else if others, ok := strings.CutPrefix(otherWord, kind+"="); ok && !slices.ContainsFunc(strings.Split(others, ","), shared) {
				return false, true
			}
		}
	}
	return same, false
}
