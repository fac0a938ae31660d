# `make check` is the quick gate that CI runs. `make soak` runs the same tests at full
# volume with fresh seeds, plus fuzzing and the whole race run.

GO ?= go
PREFIX ?= /usr/local
# Seconds for each fuzz target, kills for each kind of disk, and how many times
# `make soak` goes round.
FUZZ_SECONDS ?= 5
KILLS ?= 25
# Power cuts of each kind of file system under the engine, and under the whole binary.
CUTS ?= 60
BINARY_CUTS ?= 10
ROUNDS ?= 10
# Scripts that `make soak` explores the crashes of, for each way to make them.
SEEDS ?= 2000
# Spoiled requests that `make soak` sends.
STORM_FRAMES ?= 1000000
# For the tests of one package: those that explore crashes take minutes, more on a
# machine that has other things to do.
TEST_TIMEOUT ?= 30m
# Packages tested at once. Most tests wait for disks and timers, so this exceeds two cores.
JOBS ?= 5
# The longest packages start first, so that none of them runs alone at the end.
LONGEST = $(addprefix ./internal/test/,opstest releasetest killtest consoletest) ./cmd/ringlog ./server/securitytest \
  ./server/internal/extensiontest ./tools/chaos ./tools/explorer $(addprefix ./internal/test/,tiertest blackbox) ./server ./net/...
# Property tests use a fixed seed; `make soak` sets 0, which draws one.
export RAPID_SEED ?= 1
# `make check` runs the race detector on the tests of RACE_WHOLE, and on those of RACE_PART that match RACE_TESTS.
RACE_WHOLE = ./coord ./internal/cluster/peer ./internal/security/tlsconn
RACE_PART = ./broker ./buffer ./engine ./net/... ./internal/replication
RACE_FILES = $(patsubst %,broker/%_test.go,cluster falls_lock handover produce produce_lease reconcile replication_workers txn)
RACE_TESTS = $(shell sed -n 's/^func Test\([[:alnum:]_]*\).*/\1/p' $(RACE_FILES)) \
  ShardsOnThreads HostedShards ShardsEndUnderReads MovesUnderLoad JoinedRead CompactionBesideTheShards \
  NoTwoOwnersShareMemory CancelledWaitsLoseNothing WeakRetainAgainst \
  ConnectionsSurviveHosting WhatWaitsMoves PeerThatHangsUp RequestDuringDirectWrite NoDirectWriteAfterClose ReplyThatCannotBeFinished \
  AcksAllWaits ISRShrinks DeposedLeaderConfirms
# `make check` sets this to collect the skipped tests.
GOTEST = $(GO) test
SKIPS = $(CURDIR)/bin/test/skipped
# Analysis, compilation and short-lived brokers spend much of their time collecting garbage.
ROOMY = GOGC=400 GOMEMLIMIT=3GiB
# Lets Linux delay the timers of this shell and its children by 1 ms. The Go runtime's monitor thread otherwise polls
# every 20 microseconds, which takes a fifth of a test cluster's CPU time.
COARSE_TIMERS = { echo 1000000 >/proc/self/timerslack_ns; } 2>/dev/null
# The parts of `make check`, in the order in which they start. Two run at a time, so that one compiles while the tests
# of another wait. `vet` starts late, because it reuses what `test` has compiled.
CHECKS = test race-quick vet examples-quick giouring-quick
STATICCHECK = honnef.co/go/tools/cmd/staticcheck
# The platforms of `make cross`. internal/test/releasetest type-checks the same ones.
CROSS = darwin/arm64 freebsd/amd64 linux/arm64

# Packages that do all of a trial on one goroutine, where no race can be and the detector costs
# many times the time: they are in `test`.
ONE_GOROUTINE = engine/crashtest engine/faulttest engine/model internal/test/lint internal/test/sim
# Stories of the real binary that `race` leaves out: of many partitions, which `kill` tells, and of bad disks, which
# `cut` tells. The other kills and the cuts are in `race`, with a binary that looks for races.
NO_RACE_STORIES = TestKillManyPartitions|TestFailingDisk|TestFullDisk|TestFullDiskOfOldValues|TestNearlyFullDisk|TestReadOnlyFileSystem|TestThrottledDisk|TestSeveralDisks
# packages are all but those named. A second argument holds build flags.
packages = $$($(GO) list $(2) ./... | grep -vE '/($(subst $(space),|,$(strip $(1))))$$')
space := $(subst ,, )
comma := ,

# With empty caches, most of `make check` is compilation. Its parts compile without debug information, on one thread
# for each package, with few garbage collections, and at a lower priority than the tests. GOFLAGS also reaches the go
# commands that staticcheck and the tests run, so all of them share one set of compiled packages.
QUICK_COMPILE = -dwarf=false -c=1
# Large packages off the data path are also compiled without inlining.
NOT_INLINED = $(addprefix ringlog/,cmd doctor dump examples server tools) example.com \
  $(addprefix ringlog/internal/,admin bench drill gateway mirror salvage test/*test test/blackbox tier/objstore) \
  archive crypto/x509 database debug encoding/gob encoding/xml html image net/http text/template \
  cel.dev go.uber.org go.yaml.in google.golang.org gopkg.in $(addprefix golang.org/x/,arch exp/trace net text) \
  $(addprefix github.com/,BurntSushi VictoriaMetrics antlr4-go bufbuild fxamacker go-jose google hanwen jcmturner johannesboyne minio/minio-go nats-io) \
  $(addprefix github.com/,oiweiwei pelletier prometheus/common prometheus/procfs spf13 tinylib vbauerster xdg-go) \
  $(addprefix github.com/twmb/franz-go/pkg/,kadm kgo)
QUICK_FLAGS := $(shell $(GO) env GOFLAGS) '-toolexec="$(CURDIR)/tools/toolexec.sh"'
$(filter-out race-quick,$(CHECKS)) lint test-binary check-programs: export GOFLAGS := $(QUICK_FLAGS) \
  '-gcflags=all=$(QUICK_COMPILE) -env=NOT_INLINED=$(subst $(space),$(comma),$(strip $(NOT_INLINED)))'
# The race detector needs its own copy of every package, and finds the same races without inlining.
race-quick: export GOFLAGS := $(QUICK_FLAGS) '-gcflags=all=$(QUICK_COMPILE) -l'

.PHONY: deploy-test census cross giouring-quick examples-quick test-binary check-programs tier niclab examples build run install dist docs test race race-quick vet lint planted giouring fuzz kill cut chaos explore explore-routine accept clients check tools bench benchmarks soak clean

build:
	$(GO) build -o bin/ringlog ./cmd/ringlog

run: build ## builds and starts a broker; ARGS holds flags for `ringlog serve`
	bin/ringlog serve $(ARGS)

install: ## the binary and shell completions, under PREFIX
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ringlog ./cmd/ringlog
	mkdir -p $(foreach dir,bin share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d,"$(INSTALLED)/$(dir)")
	install -m 755 bin/ringlog "$(INSTALLED)/bin/ringlog"
	bin/ringlog completion bash >"$(INSTALLED)/share/bash-completion/completions/ringlog"
	bin/ringlog completion zsh >"$(INSTALLED)/share/zsh/site-functions/_ringlog"
	bin/ringlog completion fish >"$(INSTALLED)/share/fish/vendor_completions.d/ringlog.fish"
install: INSTALLED = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))

dist: ## archives, Debian packages, container images and checksums in dist/
	GO=$(GO) tools/packaging/dist.sh

test-binary: # the one that internal/testkit/ringlogtest shares between packages
	$(GO) build -ldflags=-w -o bin/test/ringlog ./cmd/ringlog

check-programs: # in one command, which keeps every core busy and compiles each package once
	$(ROOMY) $(GO) build -ldflags=-w -o bin/test/ ./cmd/ringlog ./tools/testreport $(STATICCHECK)

test: test-binary ## unit and end-to-end tests; those with kcat need `make tools` once
	TEST_RINGLOG_BINARY="$(CURDIR)/bin/test/ringlog" $(GOTEST) -p $(JOBS) -vet=off -timeout=$(TEST_TIMEOUT) $(LONGEST) ./...

race-quick: $(RACE_FILES) # the server, frontends and client are left to `race`, which saves compiling hundreds of packages again
	@for name in $(RACE_TESTS); do grep -rq --include='*_test.go' "^func Test$$name" $(RACE_PART:/...=) || { echo "RACE_TESTS: no test $$name"; exit 1; }; done
	$(GOTEST) -p $(JOBS) -vet=off -race -timeout=$(TEST_TIMEOUT) $(RACE_WHOLE)
	$(GOTEST) -p $(JOBS) -vet=off -race -timeout=$(TEST_TIMEOUT) -run '^Test($(subst $(space),|,$(strip $(RACE_TESTS))))' $(RACE_PART)

# By default the detector sleeps for a second when a process exits, and the tests run thousands of commands.
race: export GORACE = atexit_sleep_ms=0
race: ## everything in which goroutines meet
	$(GO) test -race -timeout=$(TEST_TIMEOUT) $(call packages,$(ONE_GOROUTINE) internal/test/killtest)
	$(GO) test -race -timeout=$(TEST_TIMEOUT) ./internal/test/killtest -skip='^($(NO_RACE_STORIES))$$'

vet: # `go tool staticcheck` would ignore GOFLAGS and compile the standard library again
	$(ROOMY) $(GO) vet ./...
	$(GO) build -ldflags=-w -o bin/test/ $(STATICCHECK)
	$(ROOMY) nice -n 10 bin/test/staticcheck ./...
	$(if $(shell command -v tsc),tsc --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2022 internal/admin/console/assets/*.js,@echo "tsc is not installed; the console's scripts are not checked")

lint: vet
	$(GO) test ./internal/test/lint

docs: ## regenerate the generated pages under docs/
	$(GO) test ./internal/test/lint -run LogMessages -rewrite
	$(GO) test ./frontend/kafka -run TheDocumentationLists -rewrite-page
	$(GO) test ./server -run Page -rewrite
	$(GO) test ./cmd/ringlog -run TheManual -rewrite
	$(GO) test ./engine/faulttest -run '^TestMatrix$$' -rewrite

planted: ## checks that the simulation catches deliberate bugs
	$(GOTEST) -vet=off -tags planted ./internal/test/sim ./internal/base/zerocopy ./group -run TestPlanted

giouring-quick:
	$(GOTEST) -vet=off -tags giouring -ldflags=-checklinkname=0 ./engine/disk/giouring ./engine/disk/backend

giouring: giouring-quick ## the library's ring, which only a build with this tag and flag has, through the tests of every disk
	$(GO) vet -tags giouring ./engine/disk/...
	$(GO) tool staticcheck -tags giouring ./engine/disk/...
	$(GO) build -tags giouring -ldflags=-checklinkname=0 -o bin/ringlog-giouring ./cmd/ringlog

examples-quick: # without SQLite, and without the two examples that TestExamples of server/internal/extensiontest runs
	$(GO) -C examples list -tags nosqlite -test -deps ./... >/dev/null
	cd examples && $(GOTEST) -vet=off -tags nosqlite -timeout=$(TEST_TIMEOUT) $(call packages,embedded lineprotocol,-tags nosqlite)

examples: ## a separate module, because SQLite is slow to compile
	$(GO) -C examples test -timeout=$(TEST_TIMEOUT) ./...
	$(GO) -C examples vet ./...

cross: ## compiles and links everything for the other platforms
	for platform in $(CROSS); do CGO_ENABLED=0 GOOS=$${platform%/*} GOARCH=$${platform#*/} $(ROOMY) $(GO) build ./... || exit 1; done

fuzz:
	GO=$(GO) tools/fuzz.sh $(FUZZ_SECONDS)

kill: ## the real binary, killed under load, with either disk, one partition and thousands
	RINGLOG_SOAK=1 $(GO) test ./internal/test/killtest -count=1 -v -run TestKill -args -kills=$(KILLS)

cut: ## the power of ext4 and xfs, cut under the engine and the real binary; as root on Linux, elsewhere it says what is missing
	$(GO) test ./internal/testkit/loopfs -count=1 -v
	$(GO) test ./internal/test/cuttest -count=1 -v -run 'Cut|Lying' -args -cuts=$(CUTS)
	$(GO) test ./internal/test/cuttest -count=1 -v -run 'Cut' -args -cuts=$(CUTS) -journal=1048576
	RINGLOG_SOAK=1 $(GO) test ./internal/test/killtest -count=1 -v -timeout=$(TEST_TIMEOUT) \
	  -run 'TestCut|FullDisk|FailingDisk|ReadOnly|Throttled|TestSeveralDisks' -args -cuts=$(BINARY_CUTS)

chaos: tools build ## brokers in network namespaces under process, network and disk faults; needs root
	tools/install-clients.sh bin/clients python
	RINGLOG_SOAK=1 $(GO) test ./tools/chaos -count=1 -v -timeout=0 -args $(if $(FAULTS),-faults=$(FAULTS)) $(if $(DURATION),-duration=$(DURATION)) $(if $(SEED),-seed=$(SEED))

explore: build ## random histories of operator events on real clusters; EXPLORE holds flags, see docs/internals/testing.md
	$(GO) run ./tools/explorer -binary bin/ringlog -seed 0 -duration 20m $(EXPLORE)

explore-routine: build ## the same with only routine events, and no operator
	$(GO) run ./tools/explorer -binary bin/ringlog -routine -keep bin/explorer/routine -seed 0 -duration 10m $(EXPLORE)

accept: tools ## what clients and operators see: kcat, the command line, what broke others, stops and kills
	$(GO) test -count=1 ./cmd/ringlog ./internal/test/blackbox ./internal/test/killtest

clients: ## real clients in Java, Python, JavaScript and Go against the real binary; installs them first, see docs/clients.md
	tools/install-clients.sh bin/clients
	$(GO) test ./internal/test/clienttest -count=1 -v -parallel=3 -timeout=$(TEST_TIMEOUT) -args -clients="$(CURDIR)/bin/clients" $(if $(CLUSTER),-cluster) $(if $(ROLLING),-rolling)

tier: ## tiered storage against SeaweedFS on loopback, which micromamba installs from conda-forge
	test -x bin/seaweedfs/bin/weed || micromamba create -y -p "$(CURDIR)/bin/seaweedfs" -c conda-forge seaweedfs
	test -f bin/clients/java/classes/ReadCommitted.class || tools/install-clients.sh bin/clients java
	$(GO) test ./internal/test/tiertest -count=1 -v -timeout=$(TEST_TIMEOUT) $(TIER) -weed="$(CURDIR)/bin/seaweedfs/bin/weed" -java="$(CURDIR)/bin/clients/java"

deploy-test: ## the image, the compose file, the Debian package and the chart under Podman; needs root on Debian
	GO=$(GO) tools/install-deploy-tools.sh
	GO=$(GO) tools/install-chart-tools.sh
	RINGLOG_DEPLOY=1 $(GO) test -p 1 -count=1 -v -timeout=$(TEST_TIMEOUT) ./internal/test/deploytest ./internal/test/charttest

tools: ## installs by package name what the tests drive the broker with
	tools/install-test-tools.sh

check: ## ends with the skipped tests and their reasons, and with the failures
	@$(MAKE) --no-print-directory -j2 tools check-programs
	@rm -f "$(SKIPS)"; $(COARSE_TIMERS); $(MAKE) --no-print-directory -j2 --keep-going --old-file=test-binary $(CHECKS) \
	  GOTEST='$(ROOMY) "$(CURDIR)/bin/test/testreport" "$(SKIPS)" $(GO) test'; \
	  status=$$?; bin/test/testreport "$(SKIPS)"; exit $$status

census: ## counts process-wide locks by call site under several loads; CENSUS holds flags, see docs/internals/testing.md
	RINGLOG_SOAK=1 $(GO) test ./internal/test/costtest -count=1 -v -timeout=$(TEST_TIMEOUT) -run TestCensus -args $(CENSUS)

bench: ## figures count only on a quiet machine: see BENCHMARKS.md
	$(GO) test -run='^$$' -bench=. -benchmem ./...

benchmarks: ## measure what is missing for this commit and regenerate BENCHMARKS.md; needs root; PEERS holds flags, see docs/benchmarking.md
	$(GO) run ./tools/peers -publish $(PEERS)

niclab: build ## throughput on shaped links against `ringlog plan`; needs root; NICLAB holds flags
	$(GO) run ./tools/niclab $(NICLAB)

soak: export RAPID_SEED = 0
soak: tools build cross examples planted race giouring fuzz clients tier deploy-test cut explore explore-routine ## days on two cores, hours with SEEDS=20; as root it includes power cuts on ext4 and xfs
	RINGLOG_SOAK=1 $(GO) test -p 1 -count=1 -timeout=3h ./...
	for round in $$(seq $(ROUNDS)); do \
	  RINGLOG_SOAK=1 $(GO) test ./internal/test/killtest -count=1 -run 'TestKill|TestCut' -timeout=60m -args -kills=$(KILLS) -cuts=$(CUTS) -seed=0 || exit 1; \
	done
	RINGLOG_SOAK=1 $(GO) test -p 1 ./internal/test/killtest ./tools/chaos -count=1 -run 'TestKill|TestCut|TestChaos$$' -timeout=3h -args -shards=8
	RINGLOG_SOAK=1 $(GO) test ./internal/test/hostiletest -count=1 -v -timeout=60m -run 'TestStorm|TestOverload' -args -overloads=20 -frames=$(STORM_FRAMES) -seed=$$(date +%s)
	RINGLOG_SOAK=1 $(GO) test ./engine/crashtest -count=1 -v -timeout=0 -run '^(TestEveryPair|TestRandom|TestCrashes|TestFlipped|TestScripts|TestCompaction)' \
	  -args -crash.first=$$(date +%s) -crash.seeds=$(SEEDS) -crash.exhaustive=16

clean:
	rm -rf bin dist
