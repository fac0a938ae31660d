package server

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"ringlog/server/internal/nodedir"
)

func TestBootstrapServerDecidesOnPeering(t *testing.T) {
	for _, c := range []struct {
		name, server, listener string
		files                  []string
		member                 bool
	}{
		{name: "founder", server: "127.0.0.1", listener: "127.0.0.1", member: true},
		{name: "neighbor", server: "127.0.0.1", listener: "127.0.0.2", member: true},
		{name: "listener on a host name", server: "127.0.0.1", listener: "kafka"},
		{name: "listener in the other family", server: "[::1]", listener: "localhost"},
		{name: "founder that rejoins with corrupt metadata", server: "127.0.0.1", listener: "127.0.0.1", files: []string{"metadata.db", nodedir.Rejoin}, member: true},
	} {
		config := Config{DataDir: t.TempDir()}
		var err error
		for _, name := range c.files {
			err = cmp.Or(err, os.WriteFile(filepath.Join(config.DataDir, name), []byte("corrupt"), 0o600))
		}
		err = cmp.Or(err, config.Set("controller.quorum.bootstrap.servers", c.server+":9093"), config.Set("controller.listener.names", "CONTROLLER"),
			config.Set("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://"+c.listener+":9093"))
		config.EnsureDefaults()
		r, resolveErr := config.resolve()
		if err = cmp.Or(err, resolveErr); err == nil {
			r, err = r.resolveBootstrap()
		}
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if member := r.peering != nil; member != c.member {
			t.Errorf("%s: in a cluster is %v, want %v", c.name, member, c.member)
		}
	}
}
