package releasetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/jaas"
	kit "ringlog/test/kit/kerberostest"
	"ringlog/test/kit/ringlogtest"
)

// withReplayQuorum is the release whose brokers ask the voters about each Kerberos login without mutual authentication.
const withReplayQuorum = "952a6aa"

func sendKerberosLogin(node *devcluster.Node, messages [][]byte) error {
	conn, err := net.Dial("tcp", node.Kafka)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(devcluster.Timeout))
	if _, err := ringlogtest.Exchange[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}); err != nil {
		return err
	}
	for _, message := range messages {
		response, err := ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message})
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

func TestKerberosLoginsInMixedCluster(t *testing.T) {
	t.Parallel()
	old, current := releasedBinary(t, withReplayQuorum), ringlogtest.Binary(t)
	cluster := layOut(t, old, old, old, current)
	config, keytab := kit.WriteFile(t, kit.Config), kit.WriteFile(t, kit.Keytab(t, 1))
	for _, node := range cluster.Nodes {
		node.Env = append(node.Env, "KRB5_CONFIG="+config)
		node.Argv = append(node.Argv, "--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,PEER:PLAINTEXT,ADMIN:PLAINTEXT", "--set", "sasl.enabled.mechanisms=GSSAPI",
			"--set", fmt.Sprintf("sasl.jaas.config=%s required useKeyTab=true keyTab=%q principal=%q;", jaas.KerberosModule, keytab, kit.Service))
	}
	expectLogins := func(stage string, nodes []*devcluster.Node) {
		for _, node := range nodes {
			var login [][]byte
			await(t, fmt.Sprintf("a login at node %d %s", node.ID, stage), func(context.Context) error {
				login = kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)
				return sendKerberosLogin(node, login)
			})
			if err := sendKerberosLogin(node, login); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("replay at node %d %s: %v", node.ID, stage, err)
			}
		}
	}
	voters, added := cluster.Nodes[:3], cluster.Nodes[3]
	must(t, (&devcluster.Cluster{Nodes: voters}).Start(t.Context()))
	expectLogins("before the upgrade", voters)

	replace(t, voters[0], old) // with logins from before its startup, it checks the clock of a node that joins
	added.Argv = append(added.Argv, "--peers", voters[0].Peer)
	must(t, added.Start(t.Context()))
	for _, node := range voters[:2] { // in the end, the old broker needs the vote of a new one
		replace(t, node, current)
		expectLogins(fmt.Sprint("after the upgrade of node ", node.ID), cluster.Nodes)
	}
	replace(t, voters[0], old)
	expectLogins("after a rollback", cluster.Nodes)
}
