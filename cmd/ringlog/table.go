package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// table writes rows in aligned columns; the first row has the headings. On a terminal, or with
// COLUMNS set, columns that do not fit follow their row as "heading: value". Elsewhere a row is
// always one line, for grep and awk.
func table(output io.Writer, rows [][]string) {
	columns, kept := 0, 0
	if screen, ok := output.(*watchedOutput); ok {
		columns = screen.columns
	}
	for _, row := range rows {
		kept = max(kept, len(row))
	}
	lines, width := align(rows, kept)
	for columns > 0 && width > columns && kept > 1 {
		kept--
		lines, width = align(rows, kept)
	}
	hasHeadings := len(rows) > 0 && len(rows[0]) > 0 && rows[0][0] == strings.ToUpper(rows[0][0])
	buffered := bufio.NewWriter(output)
	defer buffered.Flush()
	for i, row := range rows {
		fmt.Fprintln(buffered, lines[i])
		var rest []string
		for at := kept; at < len(row); at++ {
			switch cell := printable(row[at]); {
			case cell == "" || cell == "-" || hasHeadings && i == 0:
			case hasHeadings && at < len(rows[0]):
				rest = append(rest, strings.ToLower(rows[0][at])+": "+cell)
			default:
				rest = append(rest, cell)
			}
		}
		if len(rest) > 0 {
			fmt.Fprintln(buffered, wrap("  ", strings.Join(rest, "  "), columns))
		}
	}
}

// align lays out the first cells of each row and returns the width of the longest line.
func align(rows [][]string, cells int) (lines []string, width int) {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row[:min(cells, len(row))] {
			if i > 0 {
				fmt.Fprint(columns, "\t")
			}
			fmt.Fprint(columns, printable(cell))
		}
		fmt.Fprintln(columns)
	}
	columns.Flush()
	lines = strings.Split(text.String(), "\n")
	for _, line := range lines {
		width = max(width, utf8.RuneCountInString(line))
	}
	return lines, width
}
