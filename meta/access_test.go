package meta

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestAccessSectionFormat(t *testing.T) {
	const stored = "\x01\x02\x01t\x01\x06User:a\x01*\x03\x01" + "\x00" + "\x01\x01a\x01\x80\x40\x01s\x01k\x01v" +
		"\x01\x01a\x01\x00\x00\x01q\x80\x80\x80\x80\x80\x80\x80\x80\x40" + "\x01d\x00"
	want := &Access{
		ACLs:        []ACL{{ACLPattern{ACLTopic, "t", true}, "User:a", "*", OpRead, true}},
		Credentials: []Credential{{"a", 1, 4096, "s", "k", "v"}},
		Quotas:      []Quota{{QuotaEntity{User: "a", ClientID: QuotaDefault}, "q", 2}},
		DecoyKey:    "d",
	}
	want.indexACLs()
	image, d, e := NewImage(), &decoder{data: []byte(stored)}, new(encoder)
	if decodeAccess(d, image); d.finish() != nil || !reflect.DeepEqual(image.Access(), want) {
		t.Fatalf("decoded %+v: %v", image.Access(), d.err)
	}
	if encodeAccess(e, image); string(e.dst) != stored {
		t.Errorf("encoded %q", e.dst)
	}
}

func TestChangeToExistingUsersCreatesNone(t *testing.T) {
	credential := Credential{"a", 1, 4096, "s", "k", "v"}
	change := AlterAccess{Credentials: []Credential{credential}, ExistingUsers: true}.EndingLogins()
	frame := AppendCommand(nil, change)
	if want, err := os.ReadFile("testdata/existing-users-12.hex"); err != nil || fmt.Sprintf("%x\n", frame) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x", err, frame)
	}
	decoded, err := DecodeCommand(frame)
	if err != nil || !reflect.DeepEqual(decoded, change) {
		t.Fatalf("the command is read as %+v: %v", decoded, err)
	}
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, RaiseLevel{Level: LevelMax})
	if _, _, _, err := Apply(image, image.Index+1, decoded); !errors.Is(err, ErrUnknownUser) {
		t.Errorf("without the user: %v", err)
	}
	image = applyAll(t, image, AlterAccess{Credentials: []Credential{{"a", 2, 4096, "s", "old", "v"}}}, decoded)
	if stored, _ := image.Access().Credential("a", 1); stored != credential {
		t.Errorf("an existing user has received %+v", stored)
	}
}
