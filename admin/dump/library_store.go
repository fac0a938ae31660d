package dump

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"ringlog/engine/segment"
	"ringlog/engine/storedir"
	"ringlog/meta"
)

const doRestoreStore = "restore the whole directory from a backup, or export the intact records with ringlog dump LOG --records"

// VerifyLibraryStore is Verify for a directory of package engine/store. disk is the engine's part of dir.
func VerifyLibraryStore(ctx context.Context, dir string, disk Disk, options Options) (*Report, error) {
	catalog, catalogErr := storedir.Read(dir)
	damaged := errors.Is(catalogErr, fs.ErrNotExist) || errors.Is(catalogErr, segment.ErrCorrupt)
	if catalogErr != nil && !damaged {
		return nil, catalogErr
	}
	report, err := VerifyDisks(ctx, []Disk{disk}, options)
	if err != nil {
		return nil, err
	}
	if damaged {
		report.damage(Damage{Severity: Lost, File: storedir.CatalogName, What: catalogErr.Error()})
	} else if disk.Store != nil && !options.Live {
		compareCatalog(report, catalog, disk.Store)
	}
	for i := range report.Damages { // the usual remedies need a broker
		if d := &report.Damages[i]; d.Severity == Rebuilt {
			d.Do = "nothing: the store rebuilds it"
		} else if d.Do != doNewerTool && d.Do != doHardware {
			d.Do = doRestoreStore
		}
	}
	return report, nil
}

// compareCatalog reports listed logs without files, and logs with records that are not listed.
func compareCatalog(report *Report, catalog storedir.Catalog, store *Store) {
	unlisted := map[meta.LogID]bool{}
	for _, id := range store.LogIDs {
		unlisted[id] = true
	}
	for _, name := range slices.Sorted(maps.Keys(catalog)) {
		id := meta.LogID(catalog[name].ID)
		if !unlisted[id] && !catalog[name].Deleted {
			report.damage(Damage{Severity: Lost, File: id.String(), Log: name, What: "the log is listed in " + storedir.CatalogName + " and its directory is gone"})
		}
		if catalog[name].Rewrite != nil {
			report.note(id.String(), name, "a truncation was interrupted; the store finishes it when it is opened")
		}
		delete(unlisted, id)
	}
	if _, err := store.checkpoint(0); len(catalog) > 0 && len(store.Journals) == 0 && err != nil {
		report.damage(Damage{Severity: Lost, File: segment.JournalName(0), What: "the commit journal is missing and has no checkpoint, and may have held the last records"})
	}
	journals, err := store.ReadJournals()
	for _, id := range store.LogIDs {
		if !unlisted[id] || err != nil {
			continue
		}
		if log, err := store.Log(id); err == nil && log.Summary(journals).EndOffset > 0 {
			report.damage(Damage{Severity: Lost, File: storedir.CatalogName, Log: log.Manifest.Label, What: "it is outdated: it does not list the log " + id.String()})
		}
	}
}
