package main

import (
	"fmt"
	"slices"
	"strings"
)

// table collects the values of all rounds. Rows and columns keep the order of their first value.
type table struct {
	rows, columns []string
	values        map[[2]string][]float64
}

func (t *table) add(row, column string, value float64) {
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	if !slices.Contains(t.columns, column) {
		t.columns = append(t.columns, column)
	}
	if t.values == nil {
		t.values = make(map[[2]string][]float64)
	}
	cell := [2]string{row, column}
	t.values[cell] = append(t.values[cell], value)
}

func (t *table) markdown() string {
	var text strings.Builder
	fmt.Fprintf(&text, "| | %s |\n|---|%s\n", strings.Join(t.columns, " | "), strings.Repeat("---|", len(t.columns)))
	for _, row := range t.rows {
		fmt.Fprintf(&text, "| %s |", row)
		for _, column := range t.columns {
			fmt.Fprintf(&text, " %s |", summary(t.values[[2]string{row, column}]))
		}
		text.WriteByte('\n')
	}
	return text.String()
}

// summary returns "median [minimum..maximum]".
func summary(values []float64) string {
	values = slices.Sorted(slices.Values(values))
	switch n := len(values); n {
	case 0:
		return "-"
	case 1:
		return number(values[0])
	default:
		return fmt.Sprintf("%s [%s..%s]", number((values[(n-1)/2]+values[n/2])/2), number(values[0]), number(values[n-1]))
	}
}

func number(value float64) string {
	if value >= 100 {
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%.3g", value)
}
