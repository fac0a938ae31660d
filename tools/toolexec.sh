#!/bin/sh
# Runs a Go tool for `make check`. The compiler flag -env=NOT_INLINED=GLOB,... turns off inlining in the packages whose
# import paths start with one of the globs. Being a flag, the list is part of the build cache's keys.
#
# Package patterns in -gcflags do the same, but the go command compiles each one again for every dependency of every
# test package.
set -euf
export GOMAXPROCS=1 GOGC=1000 GOMEMLIMIT=1GiB
tool=$1
shift
IFS=,
for argument; do
  case $argument in -env=NOT_INLINED=*)
    for glob in ${argument#-env=NOT_INLINED=}; do
      case ${TOOLEXEC_IMPORTPATH%% *} in $glob*) exec nice -n 10 "$tool" -l "$@" ;; esac
    done
    ;;
  esac
done
exec nice -n 10 "$tool" "$@"
