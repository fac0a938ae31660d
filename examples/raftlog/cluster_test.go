package raftlog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ringlog/engine/store"
)

var quiet = store.Options{Logger: slog.New(slog.DiscardHandler)}

// must panics instead of failing a test, because the cluster also runs in a process of its own.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func await(what string, done func() bool) {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(2 * time.Minute); !done(); <-poll.C {
		if time.Now().After(deadline) {
			panic("timed out waiting for " + what)
		}
	}
}

// keySet is a raft.FSM. A command is a key, followed by any number of zeros.
type keySet struct {
	mutex    sync.Mutex
	keys     map[string]bool
	restores atomic.Int32
}

func (s *keySet) Apply(entry *raft.Log) any {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.keys[string(bytes.TrimRight(entry.Data, "\x00"))] = true
	return nil
}

func (s *keySet) clone() map[string]bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return maps.Clone(s.keys)
}

func (s *keySet) Snapshot() (raft.FSMSnapshot, error) { return keySnapshot(s.clone()), nil }

func (s *keySet) Restore(from io.ReadCloser) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.restores.Add(1)
	clear(s.keys)
	return json.NewDecoder(from).Decode(&s.keys)
}

type keySnapshot map[string]bool

func (s keySnapshot) Persist(to raft.SnapshotSink) error { return json.NewEncoder(to).Encode(s) }
func (keySnapshot) Release()                             {}

// stableStore is a raft.StableStore with a log for each key, whose last record is the value.
type stableStore struct{ *store.Store }

func (s stableStore) Set(key, value []byte) error {
	_, err := must(s.CreateLog(context.Background(), string(key))).Append(context.Background(), value)
	return err
}

func (s stableStore) Get(key []byte) ([]byte, error) {
	l := must(s.CreateLog(context.Background(), string(key)))
	if _, end := l.Offsets(); end > 0 {
		return must(l.Get(context.Background(), end-1)).Value, nil
	}
	return nil, nil
}

func (s stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, fmt.Append(nil, value))
}

func (s stableStore) GetUint64(key []byte) (uint64, error) {
	return strconv.ParseUint("0"+string(must(s.Get(key))), 10, 64)
}

type node struct {
	*raft.Raft
	store     *store.Store
	log       LogStore
	state     *keySet
	transport *raft.InmemTransport
}

type cluster []*node

// startCluster starts three nodes, each with a store below dir.
func startCluster(dir string) (c cluster) {
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}}
	for _, member := range members.Servers {
		path := filepath.Join(dir, string(member.ID))
		n := &node{store: must(store.Open(context.Background(), path, quiet)), state: &keySet{keys: map[string]bool{}}}
		n.log = LogStore{must(n.store.CreateLog(context.Background(), "raft")), must(raft.NewFileSnapshotStore(path, 1, io.Discard))}
		_, n.transport = raft.NewInmemTransportWithTimeout(member.Address, 5*time.Second)
		config := raft.DefaultConfig()
		config.LocalID, config.LogOutput, config.TrailingLogs = member.ID, io.Discard, 4
		config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = 300*time.Millisecond, 300*time.Millisecond, 300*time.Millisecond
		stable := stableStore{n.store}
		if err := raft.BootstrapCluster(config, n.log, stable, n.log.Snapshots, n.transport, members); !errors.Is(err, raft.ErrCantBootstrap) {
			check(err)
		}
		n.Raft = must(raft.NewRaft(config, n.state, n.log, stable, n.log.Snapshots, n.transport))
		c = append(c, n)
	}
	c.connect()
	return c
}

func (c cluster) stop() {
	for _, n := range c {
		check(n.Shutdown().Error())
	}
	for _, n := range c {
		check(n.store.Close())
	}
}

func (c cluster) connect() {
	for _, from := range c {
		for _, to := range c {
			from.transport.Connect(to.transport.LocalAddr(), to.transport)
		}
	}
}

// isolate cuts a node off, and returns the others.
func (c cluster) isolate(alone *node) (rest cluster) {
	alone.transport.DisconnectAll()
	for _, n := range c {
		if n != alone {
			n.transport.Disconnect(alone.transport.LocalAddr())
			rest = append(rest, n)
		}
	}
	return rest
}

func (c cluster) leader() (leader *node) {
	await("a leader", func() bool {
		for _, leader = range c {
			if leader.State() == raft.Leader {
				return true
			}
		}
		return false
	})
	return leader
}

// commit adds the keys prefix0, prefix1 and so on, with commands of a size.
func (c cluster) commit(prefix string, count, size int) {
	await("a commit of "+prefix, func() bool {
		leader := c.leader()
		var futures []raft.ApplyFuture
		for i := range count {
			futures = append(futures, leader.Apply(append(fmt.Append(nil, prefix, i), make([]byte, size)...), 0))
		}
		var err error
		for _, future := range futures {
			err = errors.Join(err, future.Error())
		}
		return err == nil
	})
}

// converge waits until all nodes have applied a new key and the same others, and returns them.
func (c cluster) converge(marker string) (keys map[string]bool) {
	c.commit(marker, 1, 0)
	await("all nodes to apply "+marker, func() bool {
		keys = c[0].state.clone()
		return keys[marker+"0"] && maps.Equal(keys, c[1].state.clone()) && maps.Equal(keys, c[2].state.clone())
	})
	return keys
}

func (c cluster) compact() {
	for _, n := range c {
		await("a snapshot", func() bool { return n.Snapshot().Error() == nil })
	}
}

// diverge isolates a leader that has entries which the others lack, and returns the others.
func (c cluster) diverge() (rest cluster) {
	await("a leader to diverge", func() bool {
		c.connect()
		leader := c.leader()
		rest = c.isolate(leader)
		before := leader.LastIndex()
		var futures []raft.ApplyFuture
		for range 3 {
			futures = append(futures, leader.Apply([]byte("diverged"), 0))
		}
		for _, future := range futures {
			_ = future.Error() // it fails when the leader steps down
		}
		return leader.LastIndex() > before
	})
	return rest
}
