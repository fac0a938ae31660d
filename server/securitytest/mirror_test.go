package securitytest

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/mirror"
	"ringlog/internal/adminwire"
)

func TestMirrorsNeedDescribeToSeeAndAlterToChange(t *testing.T) {
	t.Parallel()
	f := start(t)
	alice := f.client(f.sasl, f.as("alice"))
	pause := mirror.Request{Op: mirror.OpPause, Name: "east"}
	allow := func(op kadm.ACLOperation) {
		must(kadm.NewClient(f.admin).CreateACLs(f.ctx, kadm.NewACLs().Allow("User:alice").Clusters().Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)))
	}
	if _, err := mirror.Send(f.ctx, alice, mirror.Request{Op: mirror.OpStatus}); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("status without Describe: %v", err)
	}
	allow(kadm.OpDescribe)
	must(mirror.Send(f.ctx, alice, mirror.Request{Op: mirror.OpStatus}))
	if _, err := mirror.Send(f.ctx, alice, pause); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("a change without Alter: %v", err)
	}
	listing, text := kmsg.NewPtrListPartitionReassignmentsRequest(), ""
	listing.UnknownTags.Set(adminwire.MirrorTag, []byte(`{"op":"pause","name":"east"}`))
	must(listing.RequestWith(f.ctx, alice)).UnknownTags.Each(func(_ uint32, value []byte) { text = string(value) })
	if !strings.Contains(text, "needs Alter") {
		t.Errorf("a change within a status request: %s", text)
	}
	allow(kadm.OpAlter)
	if response := must(mirror.Send(f.ctx, alice, pause)); response.Failure != mirror.FailureNotFound {
		t.Errorf("a change with Alter: %+v", response)
	}
}
