package kerberos

import (
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/messages"

	kit "ringlog/test/kit/kerberostest"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTestAcceptor(t *testing.T) *Acceptor {
	rules, err := ParseRules(kit.Rules)
	check(t, err)
	replays := &ReplayCache{started: time.Now().Add(-time.Hour)}
	a, err := NewAcceptor(Environment{files: kit.WriteFile(t, kit.Config)}, kit.Service, kit.WriteFile(t, kit.Keytab(t, 1)), rules, replays)
	check(t, err)
	return a
}

func (a *Acceptor) outcome(messages [][]byte) string {
	e := a.Begin()
	for _, message := range messages {
		if _, err := e.Step(message, time.Now()); errors.Is(err, ErrTransient) {
			return kit.Closed
		} else if err != nil {
			return kit.Rejected
		}
	}
	return e.User
}

func TestLoginsMatchKafka(t *testing.T) {
	a := newTestAcceptor(t)
	kit.Script(t, a.keytab, kit.Rejected, a.outcome)
}

func TestAlteredReplayIsRejected(t *testing.T) {
	a, recorded := newTestAcceptor(t), kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)
	if got := a.outcome(recorded); got != "alice" {
		t.Fatal(got)
	}
	for i := range recorded[0] {
		altered := slices.Clone(recorded[0])
		altered[i] ^= 0x20
		for _, first := range [][]byte{altered, recorded[0][:i]} {
			if got := a.outcome([][]byte{first, recorded[1]}); got != kit.Rejected {
				t.Errorf("byte %d: logged in as %q", i, got)
			}
		}
	}
}

func TestShortCiphertextDoesNotPanic(t *testing.T) {
	var request messages.APReq
	check(t, request.Unmarshal(unframe(requestToken, kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)[0])))
	request.Ticket.EncPart.Cipher = []byte{1}
	encoded, _ := request.Marshal()
	token, _ := frame(requestToken, encoded)
	if _, err := newTestAcceptor(t).Begin().Step(token, time.Now()); err != errMalformed {
		t.Error(err)
	}
}

func TestTruncatedKeytabIsTransientAndNotQuoted(t *testing.T) {
	a, whole := newTestAcceptor(t), kit.Keytab(t, 'k', 1)
	check(t, os.WriteFile(a.keytab, []byte(whole[:len(whole)-9]), 0o600))
	_, err := a.Begin().Step(kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)[0], time.Now())
	if !errors.Is(err, ErrTransient) || strings.Contains(err.Error(), "kkkk") {
		t.Errorf("%q", err)
	}
}

func TestMutualAuthentication(t *testing.T) {
	held := ticket{client: principal{[]string{"alice"}, kit.Realm}}
	login := kit.NewLogin(t, held.client.String())
	held.sealed, held.key = login.Seal(t), login.Ticket.Key
	session, message, err := initiate(held)
	check(t, err)
	var sent, received [][]byte
	for e := newTestAcceptor(t).Begin(); ; {
		response, err := e.Step(message, time.Now())
		check(t, err)
		if sent, received = append(sent, message), append(received, response); e.User == "alice" {
			break
		}
		_, message, err = session.Challenge(response)
		check(t, err)
	}
	if got := newTestAcceptor(t).outcome(sent); got != kit.Rejected {
		t.Errorf("replay after a restart: %s", got)
	}
	for _, response := range received {
		session, _, _ = initiate(held)
		if _, _, err := session.Challenge(response); err != errServerIdentity {
			t.Errorf("recorded response: %v", err)
		}
	}
}

func TestFullReplayCache(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.KerberosReplayCache, 11)
	var c ReplayCache
	now := time.Now()
	flood := func(n int) error {
		return c.add("busy", digestOf(fmt.Append(nil, n)), now.Add(time.Duration(n)*time.Microsecond), now)
	}
	for n := range replayEntriesMax + 10 {
		if flood(n) != nil {
			t.Fatalf("login %d was rejected", n)
		}
	}
	if !errors.Is(flood(0), ErrTransient) || flood(100) != errReplay || len(c.seen) > replayEntriesMax {
		t.Errorf("a replay was accepted, or %d entries are too many", len(c.seen))
	}
	other := "other"
	for c.floors[maphash.String(c.seed, other)%replayFloorsMax] != 0 {
		other += "x"
	}
	if c.add(other, digest{1}, now, now) != nil {
		t.Error("another client is locked out")
	}
	if later := now.Add(time.Hour); c.add(other, digest{2}, later, later) != nil || len(c.seen) != 1 {
		t.Errorf("%d entries after expiry", len(c.seen))
	}
}

func TestTicketRenewal(t *testing.T) {
	now, fetches, outage := time.Now(), 0, error(nil)
	i := newInitiator(func(string) (ticket, error) { fetches++; return ticket{expires: now.Add(time.Hour)}, outage })
	for n, step := range []struct {
		wait         time.Duration
		outage, want error
		fetches      int
	}{
		{0, nil, nil, 1}, {time.Second, nil, nil, 1}, {ticketReuse, nil, nil, 2}, {ticketReuse, ErrNoTicket, nil, 3},
		{time.Hour, ErrNoTicket, ErrNoTicket, 4}, {time.Second, nil, ErrNoTicket, 4}, {kdcRetryPause, nil, nil, 5},
	} {
		now, outage = now.Add(step.wait), step.outage
		if got := i.ticketFor("host", func() time.Time { return now }); got.err != step.want || fetches != step.fetches {
			t.Errorf("step %d: %v after %d fetches", n, got.err, fetches)
		}
	}
}

func TestKeytabPrincipalInAnotherCase(t *testing.T) {
	a := newTestAcceptor(t)
	other := strings.ReplaceAll(kit.Keytab(t, 1), "localhost", "LOCALHOST")
	check(t, os.WriteFile(a.keytab, []byte(other), 0o600))
	a.expect(t, "PC1$", loginAt(t, "PC1$", time.Now()))
	check(t, os.WriteFile(a.keytab, []byte(other+kit.Keytab(t, 2)[2:]), 0o600)) // the exact name wins
	a.expect(t, kit.Rejected, loginAt(t, "PC1$", time.Now()))
}

func TestAnonymousTicketIsRejected(t *testing.T) {
	newTestAcceptor(t).expect(t, kit.Rejected, loginAt(t, "WELLKNOWN/ANONYMOUS", time.Now()))
}
