package fsinfo

import "strings"

// Medium tells a file from its copies. It has one kind=value word for each property that is known to survive a reboot, a
// power cut and a move of the device to another port or machine. Unlike Place, it omits whatever might not.
type Medium string

// Compare reports whether the two agree or differ in the kinds that both have. Without such a kind, they do neither.
func (m Medium) Compare(other Medium) (same, different bool) {
	for word := range strings.FieldsSeq(string(m)) {
		kind, _, _ := strings.Cut(word, "=")
		for otherWord := range strings.FieldsSeq(string(other)) {
			if otherWord == word {
				same = true
			} else if strings.HasPrefix(otherWord, kind+"=") {
				return false, true
			}
		}
	}
	return same, false
}
