package chart

import (
	"fmt"
	"os"
	"strings"
)

// ReplaceSection replaces what a Markdown file has between the markers
// "<!-- begin NAME -->" and "<!-- end NAME -->".
func ReplaceSection(path, name, content string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	begin, end := "<!-- begin "+name+" -->", "<!-- end "+name+" -->"
	before, rest, _ := strings.Cut(string(page), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s has no section between %s and %s", path, begin, end)
	}
	return os.WriteFile(path, []byte(before+begin+"\n\n"+strings.TrimSpace(content)+"\n\n"+end+after), 0o644)
}
