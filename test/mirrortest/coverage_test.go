package mirrortest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/broker/mirror"
)

var withACLs = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}

func TestPromoteComparesPatternsAndGroupsWithTheSource(t *testing.T) {
	t.Parallel()
	_, east := standalone(t, withACLs...)
	_, west := standalone(t)
	east.CreateTopic("orders-eu", 1)
	east.CreateTopic("other", 1)
	for group, topic := range map[string]string{"shop-web": "orders-eu", "audit": "orders-eu", "unrelated": "other"} {
		east.Check(east.Admin.CommitAllOffsets(east.Ctx, group, offsetOf(topic, 0)))
	}
	east.Command("acl create --allow-principal alice --operation read --group reports")
	west.Copy(east, "--topics", "orders-*", "--groups", "shop-*")
	west.rejects("write 'orders-.*'", "promote")
	west.rejects("nothing to fail over", "failover")
	west.Mirror("set", "--topics", "orders-.*")
	west.rejects("write 'shop-.*'", "promote", "--exclude-groups", ".*")
	west.Mirror("set", "--groups", "shop-.*")
	west.rejects("group audit has offsets in orders-eu", "promote")
	west.AwaitState("orders-eu", mirror.StateMirroring)
	expectNotes(west, west.Mirror("promote", "--exclude-groups", "audit").Notes, "not mirrored: other", "User:alice")

	_, err := east.Admin.DeleteGroup(east.Ctx, "shop-web")
	east.Check(err)
	east.Command("acl create --allow-principal alice --operation describe --cluster")
	expectNotes(west, west.Mirror("promote").Notes, "group audit has offsets", "lacks Describe", "cannot list the groups that have settings")
}

func TestClientFileAppliesToOtherSpellings(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	file := filepath.Join(t.TempDir(), "east.properties")
	save := func(text string) { east.Check(os.WriteFile(file, []byte(text), 0o600)) }
	save(`bootstrap.servers="` + strings.Replace(east.Brokers, "127.0.0.1", "localhost", 1) + "\"\nsecurity.protocol=SSL")
	_, west := standalone(t, mirror.FilesSetting+"="+file)
	west.rejects("no response from the source", "create", "--source", east.Brokers, "--topics", ".*") // it has no TLS
	save("bootstrap.servers=kafka.invalid\nsecurity.protocol=SSL")
	west.rejects("needs TLS or SASL", "create", "--source", "SSL://"+east.Brokers, "--topics", ".*")
	west.Brokers = `"` + west.Brokers + `"`
	expectNotes(west, west.Mirror("create", "--source", "'PLAINTEXT://"+east.Brokers+"'", "--topics", ".*").Notes, "is for kafka.invalid:9092")
}

func TestBrokerStartsWithMalformedServersInAClientFile(t *testing.T) {
	t.Parallel()
	_, east := standalone(t)
	var files []string
	for _, servers := range []string{`""`, east.Brokers + ",127.0.0.1:PORT # to do"} {
		files = append(files, filepath.Join(t.TempDir(), "east.properties"))
		east.Check(os.WriteFile(files[len(files)-1], []byte("bootstrap.servers="+servers), 0o600))
	}
	_, west := standalone(t, mirror.FilesSetting+"="+strings.Join(files, ","))
	west.Copy(east)
}
