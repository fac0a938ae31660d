package faulttest

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ringlog/test/kit/testenv"
)

var rewrite = flag.Bool("rewrite", false, "write what was seen into the page instead of comparing")

const page = "README.md"

// Every operation on every kind of file fails in every way that it can, one at a time: nothing that was
// acknowledged is lost, nothing is served that was not written, nobody waits for ever, and what is seen of
// it is what README.md says.
func TestMatrix(t *testing.T) {
	p := newPools()
	begin, err := newBase(p)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.close(); err != nil {
		t.Fatal(err)
	}
	cells := trials()
	skipped := map[trial]bool{}
	if !testenv.Soak() && !*rewrite {
		skipped = unreachedTrials(t, begin, cells)
	}
	var mu sync.Mutex
	var next atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			p := newPools()
			for {
				n := int(next.Add(1)) - 1
				if n >= len(cells) {
					break
				}
				c := cells[n]
				if skipped[c.trial] {
					continue
				}
				mu.Lock()
				mine := &base{disk: begin.disk.Kill(uint64(n)), subjects: copySubjects(begin.subjects)}
				mu.Unlock()
				o, err := c.trial.run(p, mine, uint64(n))
				if err != nil {
					t.Errorf("%s: %v", &c.trial, err)
					*p = *newPools()
				}
				if o.met {
					c.text, c.sentence = o.text(), o.firstSentence()
				}
			}
			if err := p.close(); err != nil {
				t.Error(err)
			}
		})
	}
	workers.Wait()
	if t.Failed() {
		return
	}
	met := 0
	for _, c := range cells {
		if c.text != "" {
			met++
		}
	}
	t.Logf("%d trials, in %d of which the fault has met something", len(cells)-len(skipped), met)
	comparePage(t, render(cells))
}

// unreachedTrials returns the trials that have no row on the page, because the engine never performs that operation on
// that kind of file. For each operation and phase, one trial with all those files confirms that.
func unreachedTrials(t *testing.T, begin *base, cells []*cell) map[trial]bool {
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	p, unreached := newPools(), map[trial]bool{}
	for _, operation := range operations {
		for _, when := range []phase{atWork, atStart} {
			var absent []trial
			probe := trial{&fileKind{name: "files without a row"}, operation, &faults[0], when}
			for _, c := range cells {
				if c.trial.operation != operation || c.trial.phase != when || hasRow(string(content), c.trial) {
					continue
				}
				if absent = append(absent, c.trial); c.trial.fault == probe.fault {
					probe.file.patterns = append(probe.file.patterns, c.trial.file.patterns...)
				}
			}
			if absent == nil {
				continue
			}
			o, err := probe.run(p, begin, uint64(operation))
			if err != nil {
				t.Fatalf("%s: %v", &probe, err)
			}
			for _, a := range absent {
				if !o.met {
					unreached[a] = true
				}
			}
		}
	}
	if err := p.close(); err != nil {
		t.Error(err)
	}
	return unreached
}

func hasRow(page string, t trial) bool {
	_, section, _ := strings.Cut(page, "\n### "+t.file.name+"\n")
	section, _, _ = strings.Cut(section, "\n### ")
	return strings.Contains(section, fmt.Sprintf("| %s | %s |", t.operation, t.phase))
}

// comparePage holds the tables against the page, or writes them there.
func comparePage(t *testing.T, tables string) {
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, begins := strings.Cut(string(content), pageBegin)
	old, after, ends := strings.Cut(rest, pageEnd)
	if !begins || !ends {
		t.Fatalf("%s has no place for the tables: %s and %s", page, pageBegin, pageEnd)
	}
	tables += "\n"
	if *rewrite {
		if err := os.WriteFile(page, []byte(before+pageBegin+"\n"+tables+pageEnd+after), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if difference := firstDifference(old, "\n"+tables); difference != "" {
		t.Errorf("%s does not say what is seen: %s\nif that is right: go test ./engine/faulttest -rewrite", page, difference)
	}
}

// firstDifference describes the first line in which two texts differ; "" when none does.
func firstDifference(page, seen string) string {
	was, is := strings.Split(page, "\n"), strings.Split(seen, "\n")
	for i := range max(len(was), len(is)) {
		var a, b string
		if i < len(was) {
			a = was[i]
		}
		if i < len(is) {
			b = is[i]
		}
		if a != b {
			return fmt.Sprintf("\nthe page: %s\n    seen: %s", a, b)
		}
	}
	return ""
}
