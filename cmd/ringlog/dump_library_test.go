package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/engine/store"
	"ringlog/engine/storedir"
	"ringlog/test/kit/ringlogtest"
)

func TestDumpReadsAStoreAndABrokerRejectsIt(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	expect := func(line string, want exitCode, texts ...string) {
		t.Helper()
		output, code := runLine(t, line+" --data-dir "+dir, "")
		if requireAll(t, output, texts...); code != want {
			t.Errorf("%s: exit code %d, want %d:\n%s", line, code, want, output)
		}
	}
	s, err := store.Open(ctx, dir, store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	events, err := s.CreateLog(ctx, "events")
	if err == nil {
		_, err = events.Append(ctx, []byte("kept"), []byte("removed"))
	}
	if err = errors.Join(err, events.Truncate(ctx, 1)); err != nil {
		t.Fatal(err)
	}
	expect("dump --verify", exitFailed, "has the store")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	output, code := runLine(t, "serve --kafka-addr 127.0.0.1:0 --admin-addr off --data-dir "+dir, "")
	if code == exitOK || !strings.Contains(output, "uses the library engine/store") {
		t.Errorf("serve: exit code %d:\n%s", code, output)
	}
	expect("dump", exitOK, "engine/store", "events")
	expect("dump events --records", exitOK, `value "kept"`, "end: offset 1")
	expect("dump --verify --records", exitOK, "1 batches with 1 records", "is whole")

	catalog, err := storedir.Read(dir)
	id, _ := catalog["events"].ID.MarshalText()
	for text, damage := range []func() error{
		func() error { return storedir.Catalog{}.Write(dir) },
		func() error { return os.Remove(filepath.Join(dir, storedir.CatalogName)) },
		func() error {
			return errors.Join(catalog.Write(dir), os.RemoveAll(filepath.Join(dir, storedir.LogsName, string(id))))
		},
	} {
		if err := errors.Join(err, damage()); err != nil {
			t.Fatal(err)
		}
		expect("dump --verify", exitDamaged, []string{"it is outdated", "no such file", "its directory is gone"}[text], "from a backup")
	}
}

func TestStoreRejectsABrokersDirectory(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	for _, next := range []func(){broker.Stop, broker.Restart} {
		if _, err := store.Open(t.Context(), broker.DataDirectory, store.Options{}); !errors.Is(err, store.ErrLocked) || !strings.Contains(err.Error(), "belongs to a Ringlog broker") {
			t.Fatal(err)
		}
		next()
	}
}
