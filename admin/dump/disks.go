package dump

import (
	"context"
	"fmt"
	"path"
	"slices"

	"ringlog/engine/segment"
	"ringlog/meta"
)

// Disk is one of a broker's directories.
type Disk struct {
	// Path precedes the names of its files in a Report.
	Path string
	// Store is nil if the disk is missing or unreadable, and Err then says why.
	Store *Store
	Err   error
}

// VerifyDisks reads all disks of a broker and reports what is not as it was written. Each partition must have its log on
// exactly one of them. An error is a failure to read; corruption is in the report.
func VerifyDisks(ctx context.Context, disks []Disk, options Options) (*Report, error) {
	report := &Report{Damages: []Damage{}, Notes: []Note{}}
	var verifiers []*verifier
	var total int64
	for _, d := range disks {
		if d.Store == nil {
			report.damage(Damage{Severity: Lost, File: d.Path, What: fmt.Sprintf("the disk cannot be read: %v", d.Err), Do: doMountDisk})
			continue
		}
		v := &verifier{store: d.Store, path: d.Path, options: options, report: report}
		verifiers, total = append(verifiers, v), total+v.measure()
	}
	for _, v := range verifiers {
		damages, notes := len(report.Damages), len(report.Notes)
		v.total = total
		if err := v.run(ctx); err != nil {
			return nil, err
		}
		for i := damages; i < len(report.Damages); i++ {
			report.Damages[i].File = v.locate(report.Damages[i].File)
		}
		for i := notes; i < len(report.Notes); i++ {
			report.Notes[i].File = v.locate(report.Notes[i].File)
		}
	}
	findLogs(report, verifiers, options, len(verifiers) < len(disks))
	return report, nil
}

func (v *verifier) locate(file string) string {
	if v.path == "" {
		return file
	}
	return path.Join(v.path, file)
}

// findLogs looks for logs that are on two disks, and for partitions of this broker whose log is on none.
func findLogs(report *Report, verifiers []*verifier, options Options, diskMissing bool) {
	holders := make(map[meta.LogID]*verifier)
	for _, v := range verifiers {
		for _, id := range v.store.LogIDs {
			if other := holders[id]; other != nil && !options.Live {
				report.damage(Damage{Severity: Lost, File: v.locate(id.String()), Log: v.label(id), What: "the log is also in " + other.path, Do: doDuplicate})
			}
			holders[id] = v
		}
	}
	if options.Image == nil {
		return
	}
	for topic, p := range options.Image.Partitions() {
		log, hosted := p.Log(options.NodeID)
		if !hosted || holders[log.ID] != nil {
			continue
		}
		label := fmt.Sprintf("%s-%d", topic.Name, p.ID)
		switch written := slices.ContainsFunc(verifiers, func(v *verifier) bool { return v.wasWritten(log.ID) }); {
		case moveCommitted(verifiers, log.ID):
			report.note(log.ID.String(), label, "not checked: its move to another disk was interrupted, and startup completes it")
		case diskMissing:
			report.note(log.ID.String(), label, "not checked: it is on no disk that can be read")
		case !log.Made && !written || options.Live:
			report.note(log.ID.String(), label, "the partition has no log yet; the broker creates one at startup")
		default:
			report.damage(Damage{Severity: Lost, File: log.ID.String(), Log: label, What: "the partition had a log and its directory is gone", Do: doRestore})
		}
	}
}

// moveCommitted reports whether the disks have both halves of a move of the log.
func moveCommitted(verifiers []*verifier, id meta.LogID) bool {
	var all []segment.MoveName
	for _, v := range verifiers {
		all = append(all, v.store.Moves...)
	}
	return slices.ContainsFunc(all, func(n segment.MoveName) bool {
		return n.LogID == id && n.State == segment.MoveFuture && slices.Contains(all, n.In(segment.MoveRetired))
	})
}
