package doctor

import "fmt"

// Unfinished is a check that reached its time limit, so that its facts are unknown.
type Unfinished struct {
	Check string `json:"check"`
	// Subject is what was being checked, such as a directory.
	Subject string  `json:"subject"`
	Seconds float64 `json:"seconds"`
}

func examineUnfinished(f *Facts, l *list) {
	for _, u := range f.Unfinished {
		l.fail(u.Check, fmt.Sprintf("the check of %s did not finish within %g s", u.Subject, u.Seconds),
			"a disk that it uses probably hangs or is overloaded, and a broker would wait for it too",
			"see dmesg, and thaw the file system or reset the device before you restart a broker, which can lose acks=1 records; --timeout raises the limit")
	}
}

// holderUnknown reports whether a broker may be using the data directory although Directory.Holder is empty.
func (f *Facts) holderUnknown() bool { return len(f.Unfinished) > 0 && f.Directory.Path == "" }
