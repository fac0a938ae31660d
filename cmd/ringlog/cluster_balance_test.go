package main

import (
	"strings"
	"testing"

	"ringlog/server/servertest"
)

func TestBalanceAsksBeforeItDeletesReplicas(t *testing.T) {
	t.Parallel()
	s := newSettingsSite(t, servertest.Options{Nodes: 2})
	s.do("topic create orders --partitions 2 --replication-factor 2")
	const lower = "cluster balance --topic orders -r 1"
	s.decline(lower+" --execute", "replication factor of orders to 1", "deletes 2 replicas")
	_, warning, code := s.execute(t, strings.NewReader(""), strings.Fields(lower+" --yes")...)
	if code != exitOK {
		t.Errorf("the dry run ended with %d", code)
	}
	requireAll(t, warning, "deletes 2 replicas")
	requireAll(t, s.do(lower+" --execute --yes"), "2 partitions to move", "Done.")
	s.decline("cluster balance --topic orders -r 2 --execute")
}
