package lint

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// consoleReads are the methods of the broker and of its parts, and the requests of package group, that the console may use.
var consoleReads = strings.Fields(`
	AwaitCurrent AwaitIndex BackgroundPace Blocker CopySourcesIndex Defaults Image ListClients ListOffset ListStableOffset ListTransactions NewFetch NodeID Queues Quorum Repair ShareConfirmation
	StartFetchOffsets Tiers Topic TopicByID Version
	queue.DeadJobs queue.Describe queue.JobState repairer.Report tiering.LogStart tiering.LogStatus tiering.Status
	Describe DescribeConsumerGroup DescribeStreamsGroup List OffsetFetchGroup`)

// checkConsole keeps the console from changing anything except through the gateway.
func checkConsole(t *Tree) (findings []Finding) {
	reader := newTypeReader(t)
	for _, f := range t.Go {
		if f.Package != "admin/console" || f.Test {
			continue
		}
		typeName := func(e ast.Expr) string { return strings.TrimPrefix(fmt.Sprint(reader.typeOf(f, e)), "*") }
		ast.Inspect(f.Syntax, func(node ast.Node) bool {
			used := ""
			switch node := node.(type) {
			case *ast.SelectorExpr:
				receiver := typeName(node.X)
				part, inBroker := strings.CutPrefix(receiver, t.Module+"/broker/internal/")
				if receiver == t.Module+"/broker.Broker" {
					used = node.Sel.Name
				} else if inBroker && strings.HasSuffix(part, ".Service") {
					used = strings.TrimSuffix(part, "Service") + node.Sel.Name
				}
			case *ast.CompositeLit:
				if name, ok := strings.CutPrefix(typeName(node), t.Module+"/group."); ok {
					used = name
				}
			}
			if used != "" && !slices.Contains(consoleReads, used) {
				findings = append(findings, Finding{Path: f.Path, Line: t.line(node.Pos()),
					Breach: "the console must not use " + used,
					Remedy: "make the change in a method of gateway.Operator; if it changes nothing, add it to consoleReads in test/lint/console.go"})
			}
			return true
		})
	}
	return findings
}
