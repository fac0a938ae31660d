package server

import (
	"errors"
	"os"
	"testing"
	"time"

	"ringlog/internal/security"
	"ringlog/internal/security/kerberos"
)

func TestKerberosVoteDependsOnDirectory(t *testing.T) {
	for name, test := range map[string]struct {
		identity identity
		vanishes bool
		want     error
	}{
		"new":                 {},
		"replacement":         {identity: identity{replacement: "01"}, want: kerberos.ErrTransient},
		"earlier replacement": {identity: identity{replacement: "01", formatted: true}},
		"empty mount point":   {vanishes: true, want: ErrDirectoryGone},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			lock, err := lockDirectory(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer lock.release()
			s := &Server{lock: lock, identity: test.identity,
				config: &resolved{Config: Config{DataDir: dir}, secured: secured{authority: new(security.Authority)}, peering: new(peering)}}
			if err = s.openReplays(); test.vanishes {
				err = errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
			}
			if err != nil {
				t.Fatal(err)
			}
			defer s.replays.Close()
			now := time.Now()
			isNew, err := s.voteOnLogin(kerberos.Login{Created: now.Add(time.Minute), Received: now, Skew: time.Hour})
			if isNew != (test.want == nil) || !errors.Is(err, test.want) {
				t.Errorf("new: %t, %v, want %v", isNew, err, test.want)
			}
		})
	}
}
