package securitytest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	membership "ringlog/cluster"
	"ringlog/internal/base/porttest"
	"ringlog/server"
)

// serveOnce starts a broker, passes use a client of its first listener, and stops it.
func serveOnce(t *testing.T, file string, settings []string, use func(*kadm.Client)) error {
	settings = append([]string{"memory=256MiB", "ringlog.journal.bytes=1MiB", "admin-addr=off", "listeners=PLAINTEXT://127.0.0.1:0"}, settings...)
	config := must(server.Sources{File: file, Overrides: settings}.Load())
	config.Logger = slog.New(slog.DiscardHandler)
	predicted := config.CheckStored(t.Context(), false)
	s, err := server.Start(t.Context(), config)
	if fmt.Sprint(predicted) != fmt.Sprint(err) {
		t.Errorf("with %v, doctor says %v, and startup %v", settings, predicted, err)
	}
	if err != nil {
		return err
	}
	if use != nil {
		client := must(kgo.NewClient(kgo.SeedBrokers(s.FrontendAddr("PLAINTEXT").String())))
		use(kadm.NewClient(client))
		client.Close()
	}
	return s.Shutdown(context.Background())
}

func TestStoredUsersAndACLsStandInForTheRecord(t *testing.T) {
	t.Parallel()
	const sasl, mixed = "listeners=SASL_PLAINTEXT://127.0.0.1:0", "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
	const unrecorded = "ringlog.keep.security=false" // leaves a directory like that of release 0.8.0
	file := filepath.Join(t.TempDir(), "ringlog.toml")
	check(os.WriteFile(file, []byte("\"num.partitions\" = 2\n"), 0o600))
	storeUser := func(admin *kadm.Client) {
		user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}
		check(must(admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})).Error())
	}
	storeACL := func(admin *kadm.Client) {
		check(must(admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").Topics(name).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)))[0].Err)
	}
	withACLs := []string{unrecorded, acls, "super.users=User:ANONYMOUS"}
	withAdmin := []string{mixed, "admin-addr=127.0.0.1:0", "listener.security.protocol.map=ADMIN:SASL_PLAINTEXT"}
	type startup struct {
		file     string
		settings []string
		starts   bool
	}
	bare := func(starts bool) startup { return startup{starts: starts} }
	with := func(starts bool, settings ...string) startup { return startup{settings: settings, starts: starts} }
	for label, c := range map[string]struct {
		first    []string
		store    func(*kadm.Client)
		startups []startup
	}{
		"users":                      {[]string{unrecorded, mixed}, storeUser, []startup{bare(false), bare(false), with(true, sasl)}},
		"ACLs":                       {withACLs, storeACL, []startup{bare(false), with(true, acls)}},
		"only the authorizer lost":   {withACLs, storeACL, []startup{with(false, sasl)}},
		"users and an authorizer":    {slices.Concat(withACLs, []string{mixed}), storeUser, []startup{bare(false), with(true, acls), bare(false)}},
		"one of two listeners":       {[]string{mixed}, storeUser, []startup{with(true, mixed), bare(false)}},
		"a secured admin port too":   {withAdmin, storeUser, []startup{bare(false), with(true, withAdmin...), bare(false)}},
		"logins that are not stored": {[]string{mixed}, nil, []startup{bare(false), {file: file}, with(true, "ringlog.remove.security=sasl:1"), bare(true)}},
		"approved":                   {withACLs, storeACL, []startup{with(false, "ringlog.remove.security=tls:1"), with(true, "ringlog.remove.security=sasl:1"), bare(true)}},
		"with a file":                {[]string{unrecorded, mixed}, storeUser, []startup{{file: file, starts: true}, bare(true)}},
		"users prepared early":       {nil, storeUser, []startup{bare(true), bare(true), with(true, mixed), bare(false)}},
		"nothing stored":             {[]string{unrecorded, mixed}, nil, []startup{bare(true)}},
	} {
		for _, clustered := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, clustered %t", label, clustered), func(t *testing.T) {
				t.Parallel()
				node := []string{"data-dir=" + t.TempDir()}
				if clustered {
					peer := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
					node = append(node, "node-id=1", "peer-addr="+peer, "peers=1@"+peer)
				}
				check(serveOnce(t, "", slices.Concat(node, c.first), c.store))
				for i, next := range c.startups {
					err := serveOnce(t, next.file, slices.Concat(node, next.settings), nil)
					if next.starts && err != nil || !next.starts && !errors.Is(err, membership.ErrSecurityRemoved) {
						t.Fatalf("startup %d, %+v: %v", i, next, err)
					}
				}
			})
		}
	}
}

// Release 0.9.0 notes nothing about users that it does not enforce, and the Helm chart has no configuration file.
func TestOpenClusterWithPreparedUsersIsUpgraded(t *testing.T) {
	t.Parallel()
	dir, peer := t.TempDir(), fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0])
	node := []string{"data-dir=" + dir, "node-id=1", "peer-addr=" + peer, "peers=1@" + peer}
	check(serveOnce(t, "", node, func(admin *kadm.Client) {
		user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}
		check(must(admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})).Error())
	}))
	check(os.Remove(filepath.Join(dir, "ringlog.security")))
	if err := serveOnce(t, "", node, nil); err != nil {
		t.Error(err)
	}
}
