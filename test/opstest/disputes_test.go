package opstest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"ringlog/admin/drill/devcluster"
)

// expectDisputesEverywhere waits until the console and the metrics of a node report the disputes of the topic orders.
func (s *site) expectDisputesEverywhere(count int) {
	s.t.Helper()
	for path, parts := range map[string][]string{
		"/ui/overview":           {fmt.Sprint(count, " partitions have a follower with committed records that the leader lacks"), "ringlog cluster elect --unclean orders"},
		"/ui/topic?topic=orders": {">disputed<"},
		"/metrics":               {fmt.Sprint("ringlog_cluster_disputed_partitions ", count, "\n"), `ringlog_problems{kind="partitions-disputed",severity="critical"} 1`},
	} {
		must(s.t, devcluster.Await(s.t.Context(), path, func(context.Context) error {
			response, err := http.Get("http://" + s.Nodes[0].Admin + path)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			for _, part := range parts {
				if !strings.Contains(string(text), part) {
					return fmt.Errorf("it lacks %q", part)
				}
			}
			if strings.Contains(string(text), "shows as out of sync") {
				return fmt.Errorf("it says that replicas catch up")
			}
			return err
		}))
	}
}
