package gateway

import (
	"encoding/json"
	"errors"
	"testing"

	"ringlog/extension"
	"ringlog/group/redrive"
	"ringlog/group/share"
	"ringlog/meta"
)

func TestReadOnlyPortRejectsAccessChanges(t *testing.T) {
	g, _ := startGateway(t)
	o, ctx := anonymousOperator(t, g, true), t.Context()
	for i, err := range []error{
		o.CreateACLs(ctx, nil, true), o.DeleteACL(ctx, meta.ACL{}, true), o.SetPassword(ctx, "u", "SCRAM-SHA-256", "p", PasswordOptions{}), o.DeleteUser(ctx, "u", true),
		o.AlterQuota(ctx, nil, QuotaChange{}), o.ConfigureBroker(ctx, meta.EveryBroker, SettingChange{}), o.DeleteGroup(ctx, "g"),
	} {
		if !errors.Is(err, extension.ErrDenied) {
			t.Errorf("change %d: %v", i, err)
		}
	}
}

func TestAccessMessagesMatchTheFixture(t *testing.T) {
	secret := meta.ConfigValue{Key: &meta.ConfigKey{Name: "n", Sensitive: true}, Synonyms: []meta.ConfigSynonymValue{{Value: "password", Source: meta.ConfigSourceBroker}}}
	for want, body := range map[string]any{
		`[{"name":"n","documentation":"","dynamic":false,"secret":true,"values":[{"value":"","source":"static"}]}]`: settingsOf([]meta.ConfigValue{secret}),

		`{"Name":"n","Value":"v"}`:                                SettingChange{"n", new("v")},
		`{"Body":"/w=="}`:                                         message[[]byte]{Body: []byte{0xff}},
		`{"Offsets":null,"Check":[1],"List":true}`:                share.Redrive{Check: []int64{1}, List: true},
		`{"Handled":1,"Revived":0,"Expired":null,"Repeated":[1]}`: share.Redriven{Handled: 1, Repeated: []int64{1}},
	} {
		if got, err := json.Marshal(body); err != nil || string(got) != want {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}

func TestLetterStatesNeedReadAccess(t *testing.T) {
	g, _ := startGateway(t)
	letter := &redrive.Listed{Source: share.Source{Group: "g", Topic: "absent"}}
	if err := anonymousOperator(t, g, true).LetterStates(t.Context(), "g", nil, []*redrive.Listed{letter}); err != nil || letter.State != redrive.Unknown {
		t.Errorf("state %q, %v", letter.State, err)
	}
}

func TestUserChangeReportsACredentialThatItMissed(t *testing.T) {
	g, _ := startGateway(t)
	o, ctx := anonymousOperator(t, g, false), t.Context()
	err := o.alterAccess(ctx, meta.OpAlter, false, func(*meta.Access) (meta.AlterAccess, error) {
		deletion := meta.AlterAccess{Credentials: []meta.Credential{{User: "u", Mechanism: 1}}}
		return deletion, o.SetPassword(ctx, "u", "SCRAM-SHA-512", "p", PasswordOptions{})
	})
	if !errors.Is(err, extension.ErrUnavailable) {
		t.Errorf("a deletion that left a credential: %v", err)
	}
	if err := o.DeleteUser(ctx, "u", false); err != nil || len(g.Broker.Image().Access().Credentials) > 0 {
		t.Errorf("the repeated deletion left a credential or failed: %v", err)
	}
}
