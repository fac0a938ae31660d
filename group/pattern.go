package group

import "regexp"

// CompilePattern compiles a client's expression of bounded size so that it matches whole names.
func CompilePattern(text string) (*regexp.Regexp, error) {
	if err := checkRegex(text); err != nil {
		return nil, err
	}
	return compileRegex(text)
}
