package doctor

import (
	"fmt"
	"slices"
)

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
		l.withoutResult()
	}
}

// Unchecked is a check that was left out, or has lost a part of its facts.
type Unchecked struct {
	Check  string `json:"check"`
	Reason string `json:"reason"`
	// TimedOut makes it a warning. Otherwise the cause is an error of its own, or is how doctor was called.
	TimedOut bool `json:"timed_out,omitempty"`
}

func examineUnchecked(f *Facts, l *list) {
	for _, u := range slices.Concat(f.Unchecked, f.Broker.Unchecked) {
		if !u.TimedOut {
			l.skip(u.Check, u.Reason)
			continue
		}
		l.warn(u.Check, "not checked: "+u.Reason, "this report may lack problems", "run doctor again with a longer --timeout, or closer to the broker")
		l.withoutResult()
	}
}

// holderUnknown reports whether a broker may be using the data directory although Directory.Holder is empty.
func (f *Facts) holderUnknown() bool { return len(f.Unfinished) > 0 && f.Directory.Path == "" }
