package kerberos

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/errorcode"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
)

func TestBackoffAfterWrongPassword(t *testing.T) {
	start, kdcs := time.Now(), []string{t.TempDir()}
	attempts := func(password string, hours int, outcome error) (at []int) {
		for hour := range hours {
			err := backoffFor(principal{}, password, kdcs).try(start.Add(time.Duration(hour)*time.Hour), func() error { at = append(at, hour); return outcome })
			if !errors.Is(err, outcome) {
				t.Fatalf("hour %d: %v", hour, err)
			}
		}
		return at
	}
	if got := attempts("wrong", 80, &messages.KRBError{ErrorCode: errorcode.KDC_ERR_PREAUTH_FAILED}); !slices.Equal(got, []int{0, 1, 3, 7, 15, 31, 55, 79}) {
		t.Errorf("a wrong password was sent at hours %v", got)
	}
	if got := attempts("corrected", 5, errors.New("timeout")); len(got) != 5 {
		t.Errorf("another password was sent during an outage only at hours %v", got)
	}
}
