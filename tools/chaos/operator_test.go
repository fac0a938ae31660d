package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/netns"
	"ringlog/internal/base/pacing"
)

// archiveTopic is tiered, and keeps a second of records locally.
const archiveTopic = "archive"

// expectRefusal runs a node's command with more flags, and requires it to exit with an error that contains want.
func expectRefusal(ctx context.Context, node *devcluster.Node, want string, flags ...string) error {
	ctx, cancel := context.WithTimeout(ctx, devcluster.Timeout)
	defer cancel()
	argv := slices.Concat(node.Argv, flags)
	output, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	if err == nil || ctx.Err() != nil || !bytes.Contains(output, []byte(want)) {
		return fmt.Errorf("node %d with %s: %v, want a refusal with %q:\n%s", node.ID, flags, err, want, output)
	}
	return nil
}

// unmount starts a node without its disk. It then counts as replaced, and the disk must be refused when it returns.
func unmount(ctx context.Context, r *drill.Run, random *rand.Rand) error {
	node := r.Nodes[random.IntN(len(r.Nodes))]
	disk := node.DataDir + ".unmounted"
	missing := drill.Fault{Name: "starts without its mount", Inject: drill.Kill.Inject, Heal: drill.Kill.Heal}
	returned := drill.Fault{Name: "starts on the disk that was replaced", Inject: drill.Kill.Inject, Heal: drill.Kill.Heal}
	return inOrder(r.Settle,
		func() error { return os.RemoveAll(disk) }, // a power cut may have undone its last removal
		func() error { return r.Apply(missing, node, func() error { return os.Rename(node.DataDir, disk) }) },
		r.Settle,
		func() error {
			return r.Apply(returned, node, func() error { return expectRefusal(ctx, node, "decommissioned or replaced", "--data-dir", disk) })
		},
		func() error { return os.RemoveAll(disk) })
}

// clone starts a copy of a running node at other ports.
func clone(ctx context.Context, r *drill.Run, random *rand.Rand) error {
	node := r.Nodes[random.IntN(len(r.Nodes))]
	copied, host := node.DataDir+".clone", netns.Host(node.ID)
	return inOrder(
		func() error { return os.RemoveAll(copied) }, // a power cut may have undone its last removal
		func() error {
			return r.Apply(drill.Kill, node, func() error { return drill.CopyDirectory(node.DataDir, copied) })
		},
		func() error {
			r.Log(fmt.Sprintf("node %d: a clone starts", node.ID))
			return expectRefusal(ctx, node, "already running", "--data-dir", copied, "--admin-addr", "off", "--native-addr", "off",
				"--kafka-addr", net.JoinHostPort(host, "19092"), "--peer-addr", net.JoinHostPort(host, "19093"))
		},
		func() error { return os.RemoveAll(copied) })
}

// swapStore shows the brokers an empty store for longer than local retention, and then reads the whole tiered topic.
func (l *lab) swapStore(ctx context.Context, r *drill.Run, _ *rand.Rand) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Brokers()...), kgo.DefaultProduceTopic(archiveTopic), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	archive := func() error {
		ctx, cancel := context.WithTimeout(ctx, devcluster.Timeout)
		defer cancel()
		l.archived++
		return errors.Join(client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(l.archived-1))).FirstErr(), pacing.Sleep(ctx, session))
	}
	original := l.store + ".original"
	return inOrder(r.Settle, func() error { return createArchive(ctx, r) }, archive,
		func() error {
			return devcluster.Await(ctx, "a remote segment", func(context.Context) error { return hasSegment(l.store) })
		},
		func() error {
			r.Log("the remote store is swapped for an empty one")
			return errors.Join(os.Rename(l.store, original), os.MkdirAll(l.store, 0o700))
		},
		archive, archive, archive,
		func() error {
			return devcluster.Await(ctx, "the store to return", func(context.Context) error {
				return errors.Join(os.RemoveAll(l.store), os.Rename(original, l.store))
			})
		},
		func() error { return l.readArchive(ctx, client) })
}

func createArchive(ctx context.Context, r *drill.Run) error {
	configs := map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1000")}
	return devcluster.Await(ctx, "the tiered topic", func(ctx context.Context) error {
		if _, err := r.Admin.CreateTopic(ctx, 1, drill.Replicas, configs, archiveTopic); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		return nil
	})
}

func hasSegment(store string) error {
	missing := errors.New("the store has none")
	_ = filepath.WalkDir(store, func(path string, _ fs.DirEntry, _ error) error {
		if strings.HasSuffix(path, ".segment") {
			missing = nil
		}
		return nil
	})
	return missing
}

func (l *lab) readArchive(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, devcluster.Timeout)
	defer cancel()
	client.AddConsumeTopics(archiveTopic)
	for next := 0; next < l.archived; {
		fetches := client.PollFetches(ctx)
		for record := range fetches.RecordsAll() {
			if string(record.Value) != fmt.Sprint(next) {
				return fmt.Errorf("record %d of the tiered topic is %q", next, record.Value)
			}
			next++
		}
		if ctx.Err() != nil {
			return fmt.Errorf("record %d of the tiered topic is unreadable: %w", next, fetches.Err())
		}
	}
	return nil
}

func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
