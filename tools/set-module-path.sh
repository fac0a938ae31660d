#!/bin/sh
# Changes the Go module path in the tracked files of this checkout:
#
#   tools/set-module-path.sh example.com/team/ringlog
#
# The command's name, settings, metrics, stored data and protocols do not change. Needs git, Go and Perl.
set -eu

fail() {
  echo "set-module-path: $1" >&2
  exit 2
}

[ $# -eq 1 ] || fail "usage: $0 HOST/PATH"
export NEW="$1"
perl -e 'exit($ENV{NEW} !~ m{\A[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+(/[\w~-]+(\.[\w~-]+)*)+\z})' ||
  fail "expected a module path such as example.com/team/ringlog, without a scheme or a port"
perl -e 'exit($ENV{NEW} =~ m{[/.]v\d+\z|/(internal|vendor)(/|\z)} ? 1 : 0)' ||
  fail "the path must not end in a major version or have an element named internal or vendor"
cd "$(dirname "$0")/.."
git ls-files --error-unmatch go.mod >/dev/null 2>&1 || fail "run this in a git checkout that tracks go.mod"
git diff --quiet HEAD -- || fail "run this in a git checkout without uncommitted changes"

OLD=$(sed -n 's/^module //p' go.mod)
TREES=$(git ls-files '*/*.go' | cut -d/ -f1 | sort -u | paste -sd'|' -)
GOFMT=$("${GO:-go}" env GOROOT)/bin/gofmt
export OLD TREES

# The changelog describes releases that had the old path.
git grep -zlF "$OLD" -- '*.go' '*go.mod' '*.md' '*.sh' Makefile Dockerfile test/lint/testdata \
  ':!CHANGELOG.md' ':!tools/set-module-path.sh' | xargs -0 perl -0777 -pi -e '
  my ($old, $new) = (quotemeta $ENV{OLD}, $ENV{NEW});
  # Packages and their symbols, unless they continue a file path or a URL.
  s{(?:(?<![\w./@~-])|(?<=\\n))$old(?=/(?:$ENV{TREES})(?![\w@-]))}{$new}g;
  # The prefix of all packages.
  s{(?<=")$old(?=/")}{$new}g;
  # Directives of go.mod, also where a test writes one.
  s{(?<=module )$old(?=\n|\\n)|(?<=\s)$old(?= v0\.0\.0| =>)}{$new}g;
  if ($ARGV =~ /\.md$/) {
    s{go mod edit -require[ =]$old\@\S+ -replace[ =]$old=[^\s`]+|go get $old\@latest}{go get $new\@latest}g;
    s{point it at a checkout}{add the dependency}g;
  }
'
git ls-files -z '*.go' | xargs -0 "$GOFMT" -w # the order of imports may have changed
echo "The module path is now $NEW. Review the diff, run make check, commit, tag and push."
