package securitytest

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clientadmin"
	"ringlog/meta"
)

func TestClientsAndSubscriptionsNeedClusterRights(t *testing.T) {
	t.Parallel()
	const clientID = "<b>covert"
	f := start(t)
	alice := must(kgo.NewClient(append(f.client(f.sasl, f.as("alice")).Opts(), kgo.ClientID(clientID))...))
	defer alice.Close()
	web, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()
	subscribe := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "metrics", Value: new("*")}},
	}}}
	for _, op := range []meta.Operation{meta.OpDescribe, meta.OpDescribeConfigs, meta.OpAlterConfigs} {
		f.grant(rights{meta.ACLCluster: op})
		result, err := clientadmin.Gather(f.ctx, alice, "covert", time.Minute)
		status, page := f.console(web, "alice", "GET", base+"/ui/clients", "")
		switch {
		case op == meta.OpDescribe:
			if !errors.Is(err, kerr.ClusterAuthorizationFailed) || status != http.StatusForbidden {
				t.Errorf("with %v: %v, status %d", op, err, status)
			}
		case err != nil || len(result.Clients) != 1 || result.Clients[0].Principal != "User:alice":
			t.Errorf("with %v: %+v, %v", op, result, err)
		case !strings.Contains(page, "&lt;b&gt;covert") || !strings.Contains(page, "There is no subscription"):
			t.Errorf("with %v, the page is %s", op, page)
		}
		if code := must(subscribe.RequestWith(f.ctx, alice)).Resources[0].ErrorCode; (code == 0) != (op == meta.OpAlterConfigs) {
			t.Errorf("subscribing with %v: code %d", op, code)
		}
	}
}
