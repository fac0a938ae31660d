package console

import (
	"errors"
	"testing"
)

func TestSubmissionRunsAgainOnlyAfterRejection(t *testing.T) {
	for cause, runsAgain := range map[error]bool{nil: false, errors.New("timeout"): false, conflict("re-drove 1 of 2"): false, invalid("no topic"): true} {
		log, token := newSubmissionLog(100), formToken{1, 101}
		log.addTokens(nil, 1)
		first, _, err := log.begin(submissionKey{}, token, 1)
		if err != nil {
			t.Fatal(err)
		}
		if concurrent, repeated, _ := log.begin(submissionKey{}, token, 1); concurrent != first || !repeated {
			t.Fatal("a concurrent request does not wait for the first")
		}
		log.finish(first, submitted{err: cause})
		if _, repeated, err := log.begin(submissionKey{}, token, 1); repeated == runsAgain || err != nil {
			t.Errorf("after %v: repeated is %v, with error %v", cause, repeated, err)
		}
	}
}

func TestForgottenSubmissionIsNotAppliedAgain(t *testing.T) {
	const start = 100
	log := newSubmissionLog(start)
	for i := range submissionsMax + 1 {
		log.addTokens(nil, 1)
		s, _, err := log.begin(submissionKey{byte(i), byte(i >> 8)}, formToken{1, start + 1 + int64(i)}, 1)
		if err != nil {
			t.Fatal(err)
		}
		log.finish(s, submitted{})
	}
	for name, serial := range map[string]int64{"before a restart": start - 1, "forgotten": start + 1, "never issued": start + 1000} {
		if _, _, err := log.begin(submissionKey{}, formToken{1, serial}, 1); !errors.Is(err, errFormExpired) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, repeated, err := log.begin(submissionKey{}, formToken{2, 1}, 1); repeated || err != nil {
		t.Errorf("a form of another node: repeated is %v, with error %v", repeated, err)
	}
}

func TestEveryChangeHasCommand(t *testing.T) {
	for _, p := range pages {
		if p.change != nil && p.command == nil && p.Name != "stop-operation" { // on the command line, that is Ctrl+C
			t.Errorf("%s shows no command", p.Name)
		}
	}
}
