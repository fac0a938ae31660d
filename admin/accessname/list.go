package accessname

import (
	"encoding/csv"
	"fmt"
	"regexp"
	"strings"
)

// Syntax says how the commands read a text that may be a list of names. A comma separates names, except in double quotes.
// A text without a comma is always one name, exactly as it is.
type Syntax bool

const (
	// Names is for groups, transactional ids, client ids and the like.
	Names Syntax = false
	// Users also takes a certificate's distinguished name for one name.
	Users Syntax = true
)

// QuotaSyntax returns the syntax for one part of a quota's entity.
func QuotaSyntax(kind string) Syntax { return kind == "user" }

// distinguishedName matches KEY=VALUE pairs whose values have commas only after a backslash or in quotes.
var distinguishedName = regexp.MustCompile(`^(User:)?` + attribute + `(,` + attribute + `)*$`)

const attribute = `\s*[\w.-]+\s*=("[^"]*"|\\.|[^,\\])*`

// IsList reports whether Split would treat the commas of text as anything but a part of one name.
func (s Syntax) IsList(text string) bool {
	return strings.Contains(text, ",") && (s != Users || !distinguishedName.MatchString(text))
}

// Split returns the names in text.
func (s Syntax) Split(text string) ([]string, error) {
	if !s.IsList(text) {
		return []string{text}, nil
	}
	records, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || len(records) != 1 {
		return nil, fmt.Errorf("%.80q is not a list of names; %s", text, s.advice(text))
	}
	names := records[0]
	if len(names) == 1 {
		return names, nil
	}
	for _, name := range names {
		if name == "" || name != strings.TrimSpace(name) {
			return nil, fmt.Errorf("the list %.80q has an empty name, or a space next to a comma; %s", text, s.advice(text))
		}
		if s == Users && strings.Contains(name, "=") && !strings.Contains(text, `"`+name+`"`) {
			return nil, fmt.Errorf("%.80q is neither a distinguished name nor a list of plain names; repeat the flag for each user, or %s", text, s.advice(text))
		}
	}
	return names, nil
}

// One is Split where only one name is possible.
func (s Syntax) One(text string) (string, error) {
	if names, err := s.Split(text); err == nil && len(names) == 1 {
		return names[0], nil
	}
	return "", s.CheckOne(text)
}

// CheckOne rejects what looks like a list in a field that takes one name exactly as it is.
func (s Syntax) CheckOne(text string) error {
	if s.IsList(text) {
		return fmt.Errorf("%.80q would be one name, not a list; give each name separately, or %s", text, s.advice(text))
	}
	return nil
}

// Quote returns the text that Split reads as this one name.
func (s Syntax) Quote(name string) string {
	if !s.IsList(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

func (s Syntax) advice(text string) string {
	return fmt.Sprintf("for one name with a comma, pass '%.160s' on the command line", s.Quote(text))
}
