package engine

import (
	"debug/elf"
	"debug/gosym"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

const needsELF = "reads the line table of an ELF executable, so it runs only on Linux"

// faultBranch matches the start of an if block that runs only while a switch is on.
var faultBranch = regexp.MustCompile(`^\s*if ([^|]* )?[\w.]+\.faults\.\w+\.on\(\)( && [^|]*)? \{`)

// faultBranches returns the positions of the blocks that a switch guards, divided by whether the running executable has
// machine code for their first line.
func faultBranches(t *testing.T) (compiled, absent []string) {
	table := lineTable(t)
	_, self, line, _ := runtime.Caller(0)
	if _, _, err := table.LineToPC(self, line); err != nil {
		t.Fatalf("the line table lacks running code: %v", err)
	}
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for i, text := range strings.Split(string(source), "\n") {
			if !strings.Contains(text, ".on()") || !faultBranch.MatchString(text) {
				continue
			}
			position := fmt.Sprintf("%s:%d", name, i+2)
			if _, _, err := table.LineToPC(filepath.Join(filepath.Dir(self), name), i+2); err == nil {
				compiled = append(compiled, position)
			} else {
				absent = append(absent, position)
			}
		}
	}
	if len(compiled)+len(absent) == 0 {
		t.Fatal("found no branch that a switch guards")
	}
	return compiled, absent
}

// lineTable reads the mapping from source lines to instructions of the running executable.
func lineTable(t *testing.T) *gosym.Table {
	if runtime.GOOS != "linux" {
		t.Skip(needsELF)
	}
	executable, err := elf.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer executable.Close()
	section := executable.Section(".gopclntab")
	if section == nil {
		t.Fatal("the executable has no section .gopclntab")
	}
	data, err := section.Data()
	if err != nil {
		t.Fatal(err)
	}
	table, err := gosym.NewTable(nil, gosym.NewLineTable(data, executable.Section(".text").Addr))
	if err != nil {
		t.Fatal(err)
	}
	return table
}
