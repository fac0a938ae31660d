package console

import (
	"errors"
	"testing"
)

func TestSubmissionRunsAgainOnlyAfterRejection(t *testing.T) {
	for result, runsAgain := range map[submitted]bool{{Next: "topics"}: false, failedSubmission(errors.New("timeout")): false,
		failedSubmission(conflict("re-drove 1 of 2")): false, failedSubmission(invalid("no topic")): true} {
		log, claim := newSubmissionLog(100), formClaim{Serial: 101}
		log.addTokens(nil, 1)
		if first, _ := log.serveClaim(t.Context(), claim); !first.Granted {
			t.Fatal(first)
		}
		if earlier, _ := log.begin(claim); earlier == nil {
			t.Fatal("a concurrent request does not wait for the first")
		}
		for range 2 { // the call may be repeated
			_, _ = log.serveResult(t.Context(), formResult{claim.Key, result})
		}
		again, _ := log.serveClaim(t.Context(), claim)
		if again.Granted != runsAgain || !runsAgain && (again.Result.Status != result.Status || again.Result.Next != result.Next) {
			t.Errorf("after %+v: %+v", result, again)
		}
	}
}

func TestForgottenSubmissionIsNotAppliedAgain(t *testing.T) {
	const start = 100
	log := newSubmissionLog(start)
	for i := range submissionsMax + 1 {
		log.addTokens(nil, 1)
		if _, err := log.begin(formClaim{submissionKey{byte(i), byte(i >> 8)}, start + 1 + int64(i)}); err != nil {
			t.Fatal(err)
		}
	}
	for name, serial := range map[string]int64{"before a restart": start - 1, "forgotten": start + 1, "never issued": start + 1000} {
		if _, err := log.begin(formClaim{Serial: serial}); !errors.Is(err, errFormExpired) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEveryChangeHasCommand(t *testing.T) {
	for _, p := range pages {
		if p.change != nil && p.command == nil && p.Name != "stop-operation" { // on the command line, that is Ctrl+C
			t.Errorf("%s shows no command", p.Name)
		}
	}
}
