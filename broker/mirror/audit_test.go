package mirror

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"ringlog/meta"
	"ringlog/record"
)

// logOf takes a word for each offset: "a" is a value of key a, "a-" its tombstone and "." a removed record.
// "1a" is written in a transaction of producer 1, which "1+" commits and "1!" aborts.
func logOf(words string) (batches []record.Batch, end int64) {
	for word := range strings.FieldsSeq(words) {
		options := record.BuilderOptions{BaseOffset: end}
		if end++; word == "." {
			continue
		}
		if word[0] <= '9' {
			options.Idempotent, options.Transactional, options.ProducerID, word = true, true, int64(word[0]-'0'), word[1:]
		}
		var b record.Builder
		marker := strings.Index("!+", word)
		options.Control = marker >= 0
		if b.Reset(options); options.Control {
			b.AppendEndTransaction(1, record.ControlType(marker), 0)
		} else if key, deleted := strings.CutSuffix(word, "-"); deleted {
			b.Append(1, []byte(key), nil)
		} else {
			b.Append(1, []byte(key), []byte("value"))
		}
		batch, _ := b.Build()
		batches = append(batches, batch)
	}
	return batches, end
}

// readerOf returns two batches at a time, and the beginning of a third.
func readerOf(words string) (logReader, int64) {
	batches, end := logOf(words)
	return func(offset int64) ([]byte, int64, error) {
		data := slices.Concat(slices.DeleteFunc(slices.Clone(batches), func(b record.Batch) bool { return b.LastOffset() < offset })...)
		return data[:min(len(data), 200)], end, nil
	}, end
}

func auditOf(local, source string, open ...int64) *audit {
	a := &audit{open: open, keysMax: 4}
	a.local, a.next = readerOf(local)
	a.source, a.sourceEnd = readerOf(source)
	a.position = a.next
	return a
}

func TestAuditFindsMissedTombstonesAndMarkers(t *testing.T) {
	for name, c := range map[string]struct {
		*audit
		missed bool
	}{
		"compacted before the copy":     {auditOf(". a . b", ". a . b . . c"), false},
		"replaced in the copy":          {auditOf("a b a b-", ". . a . . c"), false},
		"replaced later":                {auditOf("a b", ". . . a b-"), false},
		"deleted":                       {auditOf("a b", ". b . c"), true},
		"all deleted":                   {auditOf("a", ". . c"), true},
		"replaced by a transaction":     {auditOf("a", ". . 1a 1+"), false},
		"by an aborted one":             {auditOf("a", ". . 1a 1!"), true},
		"by an open one":                {auditOf("a", ". . 1a"), true},
		"an aborted value":              {auditOf("1a 1!", ". . . c"), false},
		"a committed value":             {auditOf("1a 1+", ". . . c"), true},
		"an aborted tombstone":          {auditOf("a 1a- 1!", ". . . . c"), true},
		"replaced before its commit":    {auditOf("1a a 1+", ". a . . c"), false},
		"written before a commit":       {auditOf("1a- a 1+", ". . . . c"), true},
		"a marker to come":              {auditOf("1a 1b", ". 1b . 1+ a", 1), false},
		"a marker, but no tombstone":    {auditOf("1a 1b", ". 1b 1+ . c", 1), true},
		"the next transaction's marker": {auditOf("1a", ". . 1a 1+", 1), true},
		"several passes":                {auditOf("a b c d e f g", ". . . . . . . a b c d e f g"), false},
	} {
		if v, err := c.run(); err != nil || v.missed != c.missed {
			t.Errorf("%s: %+v, %v", name, v, err)
		}
	}
	const keys = "a b c d e f g"
	for key := range strings.FieldsSeq(keys) {
		if v, err := auditOf(keys, ". . . . . . . "+strings.Replace(keys, key, ".", 1)+" z").run(); err != nil || !v.missed {
			t.Errorf("several passes without %s: %+v, %v", key, v, err)
		}
	}
}

func TestLocalCompactionDuringAnAuditIsNoOverrun(t *testing.T) {
	a := auditOf("a b a- c", ". b . c . d")
	read := a.local
	a.local = func(offset int64) ([]byte, int64, error) {
		defer func() { read, _ = readerOf(". b . c") }()
		return read(offset)
	}
	if v, err := a.run(); err != nil || v.missed {
		t.Errorf("%+v, %v", v, err)
	}
}

func TestAuditHasNoVerdictAfterAFailedRead(t *testing.T) {
	for _, failure := range []error{errUnreachable, nil} { // nil: a response without batches
		for failing := 1; ; failing++ {
			a, reads := auditOf("a b c d", ". b c d . e f g a"), 0
			for _, reader := range []*logReader{&a.local, &a.source} {
				read := *reader
				*reader = func(offset int64) ([]byte, int64, error) {
					if reads++; reads == failing {
						return nil, a.sourceEnd, failure
					}
					return read(offset)
				}
			}
			v, err := a.run()
			if reads < failing {
				break
			}
			if err == nil || failure != nil && !errors.Is(err, failure) || v.missed || v.end != 0 {
				t.Errorf("read %d returned %v: %+v, %v", failing, failure, v, err)
			}
		}
	}
}

func TestVerdictEndsWhenATombstoneOrMarkerExpires(t *testing.T) {
	v, err := auditOf("a", ". . a- 1b 1+ b").run()
	if err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]bool{
		". . a- 1b 1+ b": true, ". . a-": true, ". . a- . 1+ b c-": true,
		". . . 1b 1+ b": false, ". . a- . . b": false, ". . a- 1b 1+ b . c": false,
	} {
		batches, end := logOf(source)
		plan, err := planCopy(nil, 1, fetched{1, end, slices.Concat(batches...)})
		if got := v.permits(&plan, 1, 0); got != want || err != nil {
			t.Errorf("%s: %v, %v", source, got, err)
		}
	}
}

func TestCompactionDuringAnAuditCausesNoOther(t *testing.T) {
	a := auditOf("a", ". . a- b")
	a.sourceEndMillis = 1000
	v, err := a.run()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		source             string
		nowMillis          int64
		agreed, needsAudit bool
	}{
		"within delete.retention.ms": {". . a- . . b", 1100, true, false},
		"after it":                   {". . a- . . b", 1101, true, true},
		"an unknown time":            {". . a- . . b", 1100, false, true},
		"a listed tombstone is gone": {". . . . . b", 1100, true, true},
	} {
		batches, end := logOf(c.source)
		plan, err := planCopy(nil, 1, fetched{1, end, slices.Concat(batches...)})
		_, got := plan.stateAfter(meta.MirrorPartition{}, &meta.TopicConfig{Compact: true, TombstoneMillis: 100}, &v, 1, 0, c.nowMillis, c.agreed)
		if got != c.needsAudit || err != nil {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestAuditContinuesAfterRetention(t *testing.T) {
	for source, missed := range map[string]bool{". b c d . f . e g": false, ". b c d . f . . g": true} {
		for _, start := range []int64{3, 7} {
			for after := range 5 {
				a, reads := auditOf("a b c d e f", source), 0
				read := a.source
				a.source = func(offset int64) ([]byte, int64, error) {
					if reads++; reads > after && offset < start {
						return nil, 0, startMoved{start}
					}
					return read(offset)
				}
				if v, err := a.run(); err != nil || v.missed != (missed && start == 3) {
					t.Errorf("%s starts at %d after %d reads: %v, %v", source, start, after, v.missed, err)
				}
			}
		}
	}
}

func TestAuditEndsIfTheSourceOutgrowsIt(t *testing.T) {
	for growth, want := range map[int64]error{1: nil, 2: errOutgrown, 5: errOutgrown} { // offsets in two reads
		a, reads := auditOf("a", ". . b"), int64(0)
		a.source = func(offset int64) ([]byte, int64, error) {
			if reads++; reads > 100*losingReadsMax {
				t.Fatal("the audit does not end")
			}
			batches, _ := logOf("b")
			batches[0].SetBaseOffset(max(offset, 2))
			return batches[0], 2*losingReadsMax + reads*growth/2, nil
		}
		if v, err := a.run(); !errors.Is(err, want) || v.missed != (want == nil) {
			t.Errorf("growth %d: %v, %v", growth, v.missed, err)
		}
	}
}

func TestEachAuditAdvancesTheCopy(t *testing.T) {
	v, _ := auditOf("a", ". . a- b").run()
	v.end, v.endMillis = 6, 1 // as if the list went on
	batches, end := logOf(". . . . . b")
	plan, err := planCopy(nil, 1, fetched{1, end, v.takeHead(1)})
	if err != nil || plan.next != 4 || !v.permits(&plan, 1, 0) {
		t.Errorf("the plan up to %d is not permitted: %v", plan.next, err)
	}
	if plan, _ = planCopy(nil, 4, fetched{4, end, batches[0]}); v.permits(&plan, 4, 0) {
		t.Error("the verdict covers compaction after batches that are older than its list")
	}
}
