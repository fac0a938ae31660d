package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	tidwall "github.com/tidwall/wal"

	"ringlog/engine/disk/backend"
	"ringlog/engine/store"
)

// database is an open set of logs, numbered from 0. Only a new one is appended to.
type database interface {
	// append returns when the record is durable.
	append(ctx context.Context, log int, record []byte) error
	// load durably appends records to log 0 in one call. first is the number of records that it has.
	load(ctx context.Context, first int, records [][]byte) error
	// get returns a record of log 0, counted from 0, which the caller may keep.
	get(ctx context.Context, index int) ([]byte, error)
	count(log int) (int64, error)
	Close() error
}

type kind int

const (
	kindStore kind = iota
	kindWAL
	kindKeyValue
)

type system struct {
	name string
	kind kind
	open func(dir string, logs int) (database, error)
}

func allSystems(storeMemory int64) []system {
	return []system{
		{"store-uring", kindStore, storeOpener(store.Options{MemoryBytes: storeMemory})},
		{"store-portable", kindStore, storeOpener(store.Options{MemoryBytes: storeMemory, PortableIO: true})},
		{"tidwall-wal", kindWAL, walOpener(openTidwall)},
		{"raft-wal", kindWAL, walOpener(openRaftWAL)},
		{"pebble", kindKeyValue, openPebble},
	}
}

type storeDatabase struct {
	*store.Store
	logs []*store.Log
}

func storeOpener(options store.Options) func(string, int) (database, error) {
	return func(dir string, logs int) (_ database, err error) {
		if err := backend.Probe(); err != nil && !options.PortableIO { // the store would silently use portable I/O
			return nil, fmt.Errorf("io_uring is unavailable, so exclude this system with -systems: %w", err)
		}
		db := storeDatabase{logs: make([]*store.Log, logs)}
		if db.Store, err = store.Open(context.Background(), dir, options); err != nil {
			return nil, err
		}
		for i := range db.logs {
			if db.logs[i], err = db.CreateLog(context.Background(), strconv.Itoa(i)); err != nil {
				return nil, errors.Join(err, db.Close())
			}
		}
		return db, nil
	}
}

func (db storeDatabase) append(ctx context.Context, log int, record []byte) error {
	_, err := db.logs[log].Append(ctx, record)
	return err
}

func (db storeDatabase) load(ctx context.Context, _ int, records [][]byte) error {
	_, err := db.logs[0].Append(ctx, records...)
	return err
}

func (db storeDatabase) get(ctx context.Context, index int) ([]byte, error) {
	record, err := db.logs[0].Get(ctx, int64(index))
	return record.Value, err
}

func (db storeDatabase) count(log int) (int64, error) {
	start, end := db.logs[log].Offsets()
	return end - start, nil
}

// walInstance is one log of either WAL library.
type walInstance struct {
	groupCommit
	read      func(index uint64) ([]byte, error)
	lastIndex func() (uint64, error)
	close     func() error
}

type walDatabase []*walInstance

func walOpener(open func(dir string) (*walInstance, error)) func(string, int) (database, error) {
	return func(dir string, logs int) (database, error) {
		var db walDatabase
		for i := range logs {
			path := filepath.Join(dir, strconv.Itoa(i))
			if err := os.MkdirAll(path, 0o755); err != nil {
				return nil, errors.Join(err, db.Close())
			}
			instance, err := open(path)
			if err != nil {
				return nil, errors.Join(err, db.Close())
			}
			db = append(db, instance)
		}
		return db, nil
	}
}

func (db walDatabase) append(_ context.Context, log int, record []byte) error {
	return db[log].append(record)
}

func (db walDatabase) load(_ context.Context, first int, records [][]byte) error {
	return db[0].write(uint64(first+1), records)
}

func (db walDatabase) get(_ context.Context, index int) ([]byte, error) {
	return db[0].read(uint64(index + 1))
}

func (db walDatabase) count(log int) (int64, error) {
	last, err := db[log].lastIndex()
	return int64(last), err
}

func (db walDatabase) Close() (err error) {
	for _, instance := range db {
		err = errors.Join(err, instance.close())
	}
	return err
}

func openTidwall(dir string) (*walInstance, error) {
	wal, err := tidwall.Open(dir, nil)
	if err != nil {
		return nil, err
	}
	var entries tidwall.Batch
	write := func(first uint64, records [][]byte) error {
		entries.Clear()
		for i, record := range records {
			entries.Write(first+uint64(i), record)
		}
		return wal.WriteBatch(&entries)
	}
	return &walInstance{groupCommit{write: write}, wal.Read, wal.LastIndex, wal.Close}, nil
}

func openRaftWAL(dir string) (*walInstance, error) {
	// This is the default metadata store. WAL.Close leaves it open and locked, which would block the reopening.
	metadata := &metadb.BoltMetaDB{}
	wal, err := raftwal.Open(dir, raftwal.WithMetaStore(metadata))
	if err != nil {
		return nil, errors.Join(err, metadata.Close())
	}
	write := func(first uint64, records [][]byte) error {
		entries := make([]*raft.Log, len(records))
		for i, record := range records {
			entries[i] = &raft.Log{Index: first + uint64(i), Data: record}
		}
		return wal.StoreLogs(entries)
	}
	read := func(index uint64) ([]byte, error) {
		var entry raft.Log
		err := wal.GetLog(index, &entry)
		return entry.Data, err
	}
	closeBoth := func() error { return errors.Join(wal.Close(), metadata.Close()) }
	return &walInstance{groupCommit{write: write}, read, wal.LastIndex, closeBoth}, nil
}

type pebbleDatabase struct {
	*pebble.DB
	last []atomic.Uint64
}

// quietLogger drops pebble's routine messages.
type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

func openPebble(dir string, logs int) (database, error) {
	db, err := pebble.Open(dir, &pebble.Options{Logger: quietLogger{pebble.DefaultLogger}})
	if err != nil {
		return nil, err
	}
	return pebbleDatabase{db, make([]atomic.Uint64, logs)}, nil
}

func pebbleKey(log int, index uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(make([]byte, 0, 10), uint16(log)), index)
}

func (db pebbleDatabase) append(_ context.Context, log int, record []byte) error {
	return db.Set(pebbleKey(log, db.last[log].Add(1)), record, pebble.Sync)
}

func (db pebbleDatabase) load(_ context.Context, first int, records [][]byte) error {
	batch := db.NewBatch()
	for i, record := range records {
		if err := batch.Set(pebbleKey(0, uint64(first+i+1)), record, nil); err != nil {
			return errors.Join(err, batch.Close())
		}
	}
	return errors.Join(batch.Commit(pebble.Sync), batch.Close())
}

func (db pebbleDatabase) get(_ context.Context, index int) ([]byte, error) {
	value, closer, err := db.Get(pebbleKey(0, uint64(index+1)))
	if err != nil {
		return nil, err
	}
	value = bytes.Clone(value)
	return value, closer.Close()
}

func (db pebbleDatabase) count(log int) (count int64, _ error) {
	keys, err := db.NewIter(&pebble.IterOptions{LowerBound: pebbleKey(log, 0), UpperBound: pebbleKey(log+1, 0)})
	if err != nil {
		return 0, err
	}
	for keys.First(); keys.Valid(); keys.Next() {
		count++
	}
	return count, keys.Close()
}
