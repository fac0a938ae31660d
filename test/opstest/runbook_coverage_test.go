package opstest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

var runbookPages = []string{"recovery.md", "disks.md", "salvage.md", "tiering.md", "nodes.md", "controllers.md",
	"region-failover.md", "expiry.md", "transactions.md", "troubleshooting.md", "upgrade.md"}

// javaBlock needs Kafka's tools, so package clienttest runs it.
const javaBlock = "controllers.md#kafka's-tools"

// usedBlocks returns the names that this package passes to site.block.
func usedBlocks(t *testing.T) map[string]bool {
	used := map[string]bool{}
	paths, err := filepath.Glob("*_test.go")
	must(t, err)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		must(t, err)
		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); ok && len(call.Args) > 0 {
				method, _ := call.Fun.(*ast.SelectorExpr)
				if name, ok := call.Args[0].(*ast.BasicLit); ok && method != nil && method.Sel.Name == "block" {
					used[strings.Trim(name.Value, `"`)] = true
				}
			}
		}
	}
	return used
}

// To run all scenarios: RINGLOG_SOAK=1 go test ./test/opstest -run TestRunbook
func TestRunbookBlocksAllHaveAScenario(t *testing.T) {
	t.Parallel()
	used, blocks := usedBlocks(t), map[string][]string{}
	used[javaBlock] = true
	for _, page := range runbookPages {
		maps.Copy(blocks, readBlocks(t, page))
	}
	for name := range blocks {
		if !used[name] {
			t.Errorf("no scenario runs %s; pass it to site.block in a test whose name begins with TestRunbook", name)
		}
	}
	for name := range used {
		if blocks[name] == nil {
			t.Errorf("a scenario runs %s, which no page has", name)
		}
	}
	t.Logf("%d blocks", len(blocks))
}
