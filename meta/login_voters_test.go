package meta

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestLoginVotersAreAssignedOnce(t *testing.T) {
	s := newRoleScene(t)
	s.rejects(ErrNotFinalized, assignLoginVoters{1})
	s.accepts(RaiseLevel{Level: LevelMax}, assignLoginVoters{1})
	first := s.image.loginVoters(1)
	added, _ := s.image.Member(7)
	s.accepts(NominateVoters{IDs: []int32{7}}, ChangeMember{ID: 7, Incarnation: added.Incarnation, Op: MemberPromote}, assignLoginVoters{1}, assignLoginVoters{0})
	if again, other := s.image.loginVoters(1), s.image.loginVoters(0); !slices.Equal(again, first) || len(other) != len(first)+1 {
		t.Errorf("voters %v became %v; another minute has %v", first, again, other)
	}
	for minute := int64(2); minute < loginMinutesMax; minute++ {
		s.image.loginMinutes = append(s.image.loginMinutes, loginMinute{minute, first})
	}
	s.accepts(assignLoginVoters{loginMinutesMax})
	s.rejects(ErrInvalidRequest, assignLoginVoters{0})
}

func TestLoginVotersFixture(t *testing.T) {
	s, command := newRoleScene(t), assignLoginVoters{Minute: 30_000_000}
	s.accepts(RaiseLevel{Level: LevelMax}, command)
	var section encoder
	encodeLoginVoters(&section, s.image)
	frame := AppendCommand(nil, command)
	if want, _ := os.ReadFile("testdata/login-voters-8.hex"); fmt.Sprintf("%x\n%x\n", frame, section.dst) != string(want) {
		t.Errorf("the stored format changed:\n%x\n%x", frame, section.dst)
	}
	if decoded, err := DecodeCommand(frame); err != nil || decoded != command {
		t.Errorf("the command is read as %v: %v", decoded, err)
	}
	if image, err := DecodeImage(AppendImage(nil, s.image)); err != nil || !reflect.DeepEqual(image.loginMinutes, s.image.loginMinutes) {
		t.Errorf("the snapshot is read differently: %v", err)
	}
}

func TestWithdrawLoginVoter(t *testing.T) {
	s := newRoleScene(t)
	s.rejects(ErrNotFinalized, withdrawLoginVoter{})
	s.accepts(RaiseLevel{Level: LevelMax}, assignLoginVoters{1})
	before := s.image.loginVoters(1)
	s.accepts(withdrawLoginVoter{before[0].ID}, assignLoginVoters{1}, assignLoginVoters{2})
	want := append([]loginVoter{{ID: withdrawnLoginVoter}}, before[1:]...)
	if earlier, later := s.image.loginVoters(1), s.image.loginVoters(2); !slices.Equal(earlier, want) || !slices.Equal(later, before) {
		t.Errorf("voters %v became %v; a later minute has %v", before, earlier, later)
	}
}

func TestCloseLoginMinutes(t *testing.T) {
	s := newRoleScene(t)
	s.rejects(ErrNotFinalized, closeLoginMinutes{})
	s.accepts(RaiseLevel{Level: LevelMax}, assignLoginVoters{1}, assignLoginVoters{2}, closeLoginMinutes{[]int64{2, 3}}, assignLoginVoters{3})
	for minute, closed := range map[int64]bool{1: false, 2: true, 3: true} {
		if voters := s.image.loginVoters(minute); slices.Equal(voters, []loginVoter{{ID: withdrawnLoginVoter}}) != closed {
			t.Errorf("minute %d has the voters %v", minute, voters)
		}
	}
}

func TestClosedLoginMinutesAreBounded(t *testing.T) {
	s := newRoleScene(t)
	s.accepts(RaiseLevel{Level: LevelMax}, assignLoginVoters{0})
	for minute := int64(1); minute < loginMinutesMax; minute++ {
		s.image.loginMinutes = append(s.image.loginMinutes, loginMinute{minute, s.image.loginVoters(0)})
	}
	s.accepts(closeLoginMinutes{[]int64{loginMinutesMax}})
	s.rejects(ErrInvalidRequest, assignLoginVoters{0})
	if latest := s.image.latestLoginMinutes(); len(latest) != 128 || latest[127] != loginMinutesMax {
		t.Errorf("a join request would have the minutes %v", latest)
	}
}

func TestLostLoginsFixtures(t *testing.T) {
	for name, command := range map[string]Command{"withdraw-login-voter": withdrawLoginVoter{ID: 7}, "close-login-minutes": closeLoginMinutes{[]int64{1, 30_000_000}}} {
		frame := AppendCommand(nil, command)
		fixture, _ := os.ReadFile("testdata/" + name + "-8.hex")
		if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) || fmt.Sprintf("%x\n", frame) != string(fixture) {
			t.Errorf("%s is stored as %x and read as %v: %v", name, frame, decoded, err)
		}
	}
}
