package chaos

import (
	"fmt"
	"testing"

	"ringlog/admin/drill/netns"
)

const noNamespaces = "chaos needs root, network namespaces, and the programs that `make tools` installs: %v"

var errIsolation error

type network struct{ *netns.Network }

func newNetwork(t *testing.T, nodes int) network {
	if errIsolation != nil {
		t.Skipf(noNamespaces, errIsolation)
	}
	n, err := netns.New(nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	return network{n}
}

// drop discards a node's incoming and outgoing packets that match. An empty match selects none.
func (n network) drop(id int32, incoming, outgoing string) error {
	script := "add table ip chaos\ndelete table ip chaos\nadd table ip chaos\n"
	for hook, match := range map[string]string{"input": incoming, "output": outgoing} {
		if match != "" {
			script += fmt.Sprintf("add chain ip chaos %s { type filter hook %[1]s priority 0; }\nadd rule ip chaos %[1]s %s drop\n", hook, match)
		}
	}
	return netns.Feed(script, append(n.Enter[id], "nft", "-f", "-")...)
}
