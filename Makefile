# `make run` starts a broker, and `make check` is what CI runs. CONTRIBUTING.md says when to use the other targets.

GO ?= go
PREFIX ?= /usr/local
RELEASE = bin/release/ringlog

# The tag adds `--io giouring`, whose library needs the linker flag. GOFLAGS passes both to every go command, including
# those that scripts and tests run. A command's own -tags or -ldflags replaces the value, and so must repeat it.
GO_TAGS = giouring
GO_LDFLAGS = -checklinkname=0
override GOFLAGS := $(or $(GOFLAGS),$(shell $(GO) env GOFLAGS)) -tags=$(GO_TAGS) '-ldflags=$(GO_LDFLAGS)'
export GOFLAGS

# `make check`, its steps and the other everyday targets share one set of compiled packages. They have no debug
# information. The compiler, linker and vet collect garbage only near the limit, and have one thread each, since many run at once.
NO_DEBUG = -gcflags=all=-dwarf=false '-ldflags=$(GO_LDFLAGS) -w'
# Packages that are off the data path, or are only clients of it, compile much faster without inlining.
NO_INLINING = -l -dwarf=false
COLD_PERF = perf/calibrate perf/lab perf/niclab perf/scale
COLD_OWN = cmd server tools admin $(COLD_PERF) broker/mirror test
COLD_MODULES = $(addprefix golang.org/x/,arch net text) cel.dev go.uber.org go.yaml.in google.golang.org \
  $(addprefix github.com/,antlr4-go bufbuild cockroachdb fxamacker go-jose hanwen johannesboyne minio nats-io oiweiwei pelletier prometheus spf13 tinylib twmb)
# The patterns name directories, because the go command compiles a pattern of import paths again for each package, which
# takes longer than many steps. They must be relative, so they climb to the root from wherever a test runs the command.
TO_ROOT = ../../../../../../../../../../../../../../../..
cold_flags = $(foreach name,$(2),"-gcflags=$(TO_ROOT)$(1)/$(name)...=$(NO_INLINING)")
COLD_FLAGS = $(call cold_flags,$(shell $(GO) list -m -f '{{.Dir}}'),$(COLD_OWN)) $(call cold_flags,$(shell $(GO) env GOMODCACHE),$(COLD_MODULES))
LESS_GC = '-toolexec=env GOGC=off GOMEMLIMIT=1GiB GOMAXPROCS=1'
CHECK_STEPS = test race-quick planted-engine plain-quick examples-quick vet
check $(CHECK_STEPS) programs quick lint docs: override GOFLAGS += $(NO_DEBUG) $(COLD_FLAGS) $(LESS_GC)
# Tests and the go command have small heaps, which Go's default would collect all the time. The race detector would sleep at each exit.
programs test planted-engine plain-quick examples-quick vet: export GOGC ?= 400
race race-quick: export GORACE = atexit_sleep_ms=0
PROGRAMS = $(CURDIR)/bin/test/programs

# Packages tested at once, and the time limit for each. Most tests wait for disks and timers.
JOBS ?= 5
TEST_TIMEOUT ?= 30m
# Property tests use a fixed seed; `make soak` sets 0, which draws one.
export RAPID_SEED ?= 1
# `make check` sets REPORT to collect the skipped and failed tests in SKIPS.
GOTEST = $(REPORT) $(GO) test -p $(JOBS) -vet=off -timeout=$(TEST_TIMEOUT)
SKIPS = $(CURDIR)/bin/test/skipped
# The packages that take longest start first, so that the others compile and run while these wait.
SLOW_PACKAGES = $(addprefix ./,test/opstest test/releasetest server/securitytest server engine cmd/ringlog \
  test/mirrortest net/loop test/killtest test/tiertest test/consoletest test/txntest tools/explorer)
# The packages of `make quick`. Each takes a few seconds at most.
QUICK_PACKAGES = $(addprefix ./,test/lint buffer record engine/replica meta group/... broker/internal/... internal/base/... \
  engine/compact engine/journal engine/plan engine/segment frontend/native frontend/kafka/fetchsession \
  cluster/controller cluster/rpc extension/gateway/... internal/nativewire frontend/security)
# `make quick` runs staticcheck only on the packages edited since it last passed, because it has to compile each one's tests.
LINTED = bin/test/linted
EDITED_DIRS = $(sort $(dir $(shell find . -name '*.go' -not -path './bin/*' -not -path '*/testdata/*' $(if $(wildcard $(LINTED)),-newer $(LINTED)))))
EDITED_PACKAGES = $(shell $(GO) list -e -tags=$(GO_TAGS) -f '{{if not .Error}}{{.ImportPath}}{{end}}' $(EDITED_DIRS))
STATICCHECK = GOGC=400 $(REPORT) "$(PROGRAMS)/staticcheck"
TSC = tsc --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2022 admin/console/assets/*.js
CONSOLE_TYPES = $(if $(shell command -v tsc),$(REPORT) $(TSC),@echo "tsc is not installed; the console's scripts are not checked")
# The platforms of `make cross`. test/releasetest type-checks the same ones.
CROSS = darwin/arm64 freebsd/amd64 linux/arm64

# The volume of the long tests: seconds for each fuzz target, kills for each disk backend, power cuts of each device under
# the engine, the store and the binary, rounds of kills and cuts, crash scripts, and malformed requests.
FUZZ_SECONDS ?= 5
KILLS ?= 25
CUTS ?= 60
STORE_CUTS ?= 10
BINARY_CUTS ?= 20
# SHARDS=8 makes `make cut` use eight shards, between which logs keep moving. SHARDS=8,1,4 changes the count at each restart.
SHARDS ?=
ROUNDS ?= 10
SEEDS ?= 2000
STORM_FRAMES ?= 1000000
# The length of `make aging`, at least 10m.
AGING_DURATION ?= 2h
# The length of `make client-seeds`.
CLIENT_SEEDS_DURATION ?= 2h

# `make check` runs the race detector on the tests of RACE_WHOLE, and on those of RACE_PART that match RACE_TESTS.
RACE_QUICK = -race '-gcflags=all=$(NO_INLINING)'
RACE_WHOLE = ./group/coord ./engine/store ./cluster/peer ./internal/auth/tlsconn
# These tests of the store move much data or reopen it often, and would take most of the step's time.
RACE_SKIPPED = StoreBehavesLikeSlices|TruncationOfALargeAppend|LargeChangeDoesNotFail|RepairAcceptsAShortenedLog|DamagedLogIsAnError|SpareRAMOption
RACE_PART = ./broker ./broker/internal/lagwatch ./buffer ./engine ./net/... ./replication
RACE_FILES = $(patsubst %,broker/%_test.go,cluster internal/lagwatch/out_of_range handover produce produce_lease reconcile replication_workers txn)
RACE_TESTS = $(shell sed -n 's/^func Test\([[:alnum:]_]*\).*/\1/p' $(RACE_FILES)) \
  ShardsOnThreads RandomPlacement ShardsEndUnderReads MovesUnderLoad JoinedRead CompactionBesideTheShards \
  NoTwoOwnersShareMemory CancelledWaitsLoseNothing WeakRetainAgainst \
  ConnectionsSurviveHosting WhatWaitsMoves PeerThatHangsUp RequestDuringDirectWrite NoDirectWriteAfterClose ReplyThatCannotBeFinished \
  AcksAllWaits ISRShrinks DeposedLeaderConfirms
# `make race` omits the packages that run on one goroutine, and the slowest tests of `make kill` and `make cut`.
ONE_GOROUTINE = engine/crashtest engine/faulttest engine/model test/lint test/sim
NO_RACE_STORIES = TestKillManyPartitions|TestFailingDisk|TestFullDisk|TestFullDiskOfOldValues|TestNearlyFullDisk|TestReadOnlyFileSystem|TestThrottledDisk|TestSeveralDisks
# The engine's fault switches need the tag `planted`. Only the tests in files that require the tag run with it.
PLANTED_TAGS = -tags=$(GO_TAGS),planted
PLANTED_FILES = $(shell grep -rl --include='*_test.go' '^//go:build planted' engine)
PLANTED_PACKAGES = $(sort $(patsubst %/,./%,$(dir $(PLANTED_FILES))))
PLANTED_TESTS = $(or $(shell sed -n 's/^func \(Test[[:alnum:]_]*\).*/\1/p' $(PLANTED_FILES) </dev/null),$(error no test under engine requires the tag planted))
PLANTED_RUN = $(PLANTED_TAGS) -run '^($(subst $(space),|,$(PLANTED_TESTS)))$$'

space := $(subst ,, )
# All packages but those named. A second argument holds build flags.
packages = $$($(GO) list $(2) ./... | grep -vE '/($(subst $(space),|,$(strip $(1))))$$')

.PHONY: build run release install dist check quick programs test plain plain-quick giouring race-quick race vet lint docs planted planted-engine examples-quick examples cross \
  fuzz kill cut kernels chaos aging client-seeds explore explore-routine accept clients tier deploy-test tools census bench benchmarks storebench niclab soak clean

build:
	$(GO) build -o bin/ringlog ./cmd/ringlog

run: build ## builds and starts a broker; ARGS holds flags for `ringlog serve`
	bin/ringlog serve $(ARGS)

release: ## the static, stripped binary of `install`, `dist` and the Dockerfile
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags='$(GO_LDFLAGS) -s -w -X main.releaseVersion=$(RELEASE_VERSION)' -o "$(RELEASE)" ./cmd/ringlog

install: release ## the binary and shell completions, under PREFIX
	mkdir -p $(foreach dir,bin share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d,"$(INSTALLED)/$(dir)")
	install -m 755 $(RELEASE) "$(INSTALLED)/bin/ringlog"
	$(RELEASE) completion bash >"$(INSTALLED)/share/bash-completion/completions/ringlog"
	$(RELEASE) completion zsh >"$(INSTALLED)/share/zsh/site-functions/_ringlog"
	$(RELEASE) completion fish >"$(INSTALLED)/share/fish/vendor_completions.d/ringlog.fish"
install: INSTALLED = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))

dist: ## archives, Debian packages, container images and checksums in dist/
	GO=$(GO) tools/packaging/dist.sh

# The tests run in one job, and the other steps in turn in a second one.
check: tools programs ## ends with the skipped tests and their reasons, and with the failures
	@rm -f "$(SKIPS)"
	@$(MAKE) --no-print-directory --keep-going --jobs=2 --old-file=programs $(CHECK_STEPS) REPORT='"$(PROGRAMS)/testreport" "$(SKIPS)"'; \
	  status=$$?; "$(PROGRAMS)/testreport" "$(SKIPS)"; exit $$status

quick: programs ## the linters and QUICK_PACKAGES
	@touch $(LINTED).new
	$(GO) vet ./...
	$(if $(EDITED_PACKAGES),$(STATICCHECK) -tags=$(GO_TAGS) $(EDITED_PACKAGES))
	@mv $(LINTED).new $(LINTED)
	$(CONSOLE_TYPES)
	$(GOTEST) $(QUICK_PACKAGES)

programs: # `go tool staticcheck` would ignore GOFLAGS and compile its own standard library
	$(GO) build -o "$(PROGRAMS)/" ./cmd/ringlog ./tools/testreport honnef.co/go/tools/cmd/staticcheck

test: programs ## unit and end-to-end tests; those with kcat need `make tools` once
	TEST_RINGLOG_BINARY="$(PROGRAMS)/ringlog" $(GOTEST) $(SLOW_PACKAGES) ./...

plain: plain-quick ## checks that `go build` works without the tag and the linker flag
	$(GO) build -tags= -ldflags= -o bin/test/ringlog-plain ./cmd/ringlog

plain-quick: # links the only package that the tag changes; test/releasetest type-checks the others without it
	$(GOTEST) -tags= -ldflags= ./engine/disk/backend

giouring: build ## the disk tests alone, and the binary under a second name
	$(GOTEST) ./engine/disk/...
	cp bin/ringlog bin/ringlog-giouring

race-quick: $(RACE_FILES) # the server, frontends and client are left to `race`
	@for name in $(RACE_TESTS); do grep -rq --include='*_test.go' "^func Test$$name" $(RACE_PART:/...=) || { echo "RACE_TESTS: no test $$name"; exit 1; }; done
	$(GOTEST) $(RACE_QUICK) -skip '^Test($(RACE_SKIPPED))' $(RACE_WHOLE)
	$(GOTEST) $(RACE_QUICK) -run '^Test($(subst $(space),|,$(strip $(RACE_TESTS))))' $(RACE_PART)

race: ## everything in which goroutines meet
	$(GO) test -race -timeout=$(TEST_TIMEOUT) $(call packages,$(ONE_GOROUTINE) test/killtest)
	$(GO) test -race -timeout=$(TEST_TIMEOUT) ./test/killtest -skip='^($(NO_RACE_STORIES))$$'
	$(GO) test -race -timeout=$(TEST_TIMEOUT) $(PLANTED_RUN) $(filter-out $(ONE_GOROUTINE:%=./%),$(PLANTED_PACKAGES))

vet: NO_C_ZSTD = -tags=$(GO_TAGS),pebblegozstd
vet: programs
	@touch $(LINTED).new
	$(REPORT) $(GO) vet ./...
	$(STATICCHECK) -tags=$(GO_TAGS) ./...
	@mv $(LINTED).new $(LINTED)
	$(REPORT) $(GO) vet $(PLANTED_TAGS) $(PLANTED_PACKAGES)
	$(STATICCHECK) $(PLANTED_TAGS) $(PLANTED_PACKAGES)
	$(REPORT) $(GO) -C tools/storebench vet $(NO_C_ZSTD) .
	cd tools/storebench && $(STATICCHECK) $(NO_C_ZSTD) .
	$(CONSOLE_TYPES)

lint: vet
	$(GO) test ./test/lint

docs: ## regenerates pages, the help's golden file and the chart's files; never a fixture or a release's baseline
	$(GO) test ./test/lint -run LogMessages -rewrite
	$(GO) test ./frontend/kafka -run TheDocumentationLists -rewrite-page
	$(GO) test ./server -run Page -rewrite
	$(GO) test ./cmd/ringlog -run 'TheManual|^TestOffline$$/help' -rewrite
	$(GO) test ./engine/faulttest -run '^TestMatrix$$' -rewrite
	$(GO) run ./tools/peers -render
	$(GO) test ./test/opstest -run ChartLists -rewrite-chart
	$(GO) test ./test/charttest -run Generated -skip GeneratedManifest -rewrite
	@# Only kubernetes.yaml needs Helm, and only when it is out of date.
	$(GO) test ./test/charttest -run GeneratedManifest >/dev/null || \
	  { GO=$(GO) tools/install-chart-tools.sh && $(GO) test ./test/charttest -run GeneratedManifest -rewrite; }

planted: ## checks that the simulation catches deliberate bugs
	$(GOTEST) $(PLANTED_TAGS) ./test/sim ./net/zerocopy ./group -run TestPlanted

planted-engine: ## checks that the engine's tests catch broken durability rules
	$(GOTEST) $(PLANTED_RUN) $(PLANTED_PACKAGES)

examples-quick: NO_SQLITE = -tags=$(GO_TAGS),nosqlite
examples-quick: # without SQLite, and without the two examples that TestExamples of server/internal/extensiontest runs
	$(GO) -C examples list $(NO_SQLITE) -test -deps ./... >/dev/null
	cd examples && $(GOTEST) $(NO_SQLITE) $(call packages,embedded lineprotocol,$(NO_SQLITE))

examples: ## the separate modules, whose SQLite and pebble are slow to compile
	$(GO) -C examples test -timeout=$(TEST_TIMEOUT) ./...
	$(GO) -C examples vet ./...
	$(GO) -C tools/storebench test -timeout=$(TEST_TIMEOUT) .

cross: ## compiles and links everything for the other platforms
	for platform in $(CROSS); do CGO_ENABLED=0 GOOS=$${platform%/*} GOARCH=$${platform#*/} $(GO) build ./... || exit 1; done

fuzz:
	GO=$(GO) tools/fuzz.sh $(FUZZ_SECONDS)

kill: ## the real binary, killed under load, with either disk, one partition and thousands
	RINGLOG_SOAK=1 $(GO) test ./test/killtest -count=1 -v -run TestKill -args -kills=$(KILLS)

cut: export RINGLOG_SOAK = 1
cut: tools ## power cuts on ext4, XFS and Btrfs under the engine, the store and the broker, and failing disks; needs root on Linux
	$(GO) test ./test/kit/loopfs -count=1 -v -args -cuts=3
	$(GO) test ./test/cuttest -count=1 -v -timeout=$(TEST_TIMEOUT) -run 'Cut|Lying' -args -cuts=$(CUTS) -shards=$(SHARDS)
	$(GO) test ./engine/store -count=1 -v -timeout=$(TEST_TIMEOUT) -run '^TestPowerCut' -args -cuts=$(STORE_CUTS)
	$(GO) test ./test/killtest -count=1 -v -timeout=$(TEST_TIMEOUT) \
	  -run 'TestCut|FullDisk|FailingDisk|ReadOnly|Throttled|TestSeveralDisks' -args -cuts=$(BINARY_CUTS) -shards=$(SHARDS)

kernels: ## the disk and kill tests under QEMU, on Linux 6.1 and on arm64 with 16 KiB pages; needs Debian or Ubuntu; KERNELS holds flags
	tools/install-kernels.sh
	$(GO) test ./test/kerneltest -count=1 -v -timeout=0 -args -kernels="$(CURDIR)/bin/kernels" $(KERNELS)

chaos: tools build ## brokers in network namespaces under process, network and disk faults; needs root
	tools/install-clients.sh bin/clients python
	RINGLOG_SOAK=1 $(GO) test ./tools/chaos -count=1 -v -timeout=0 -args $(if $(FAULTS),-faults=$(FAULTS)) $(if $(DURATION),-duration=$(DURATION)) $(if $(SEED),-seed=$(SEED))

aging: build ## one cluster under steady churn and restarts; fails if its costs keep rising; Linux only
	$(GO) test ./test/agingtest -count=1 -v -timeout=0 -args -binary="$(CURDIR)/bin/ringlog" -duration=$(AGING_DURATION)

client-seeds: ## random programs that use the native client, on a simulated network, from fresh seeds
	$(GO) test ./test/clientsim -count=1 -v -timeout=0 -args -first=0 -duration=$(CLIENT_SEEDS_DURATION)

explore: build ## random histories of operator events on real clusters; EXPLORE holds flags, see docs/internals/testing.md
	$(GO) run ./tools/explorer -binary bin/ringlog -seed 0 -duration 20m $(EXPLORE)

explore-routine: build ## the same with only routine events, and no operator
	$(GO) run ./tools/explorer -binary bin/ringlog -routine -keep bin/explorer/routine -seed 0 -duration 10m $(EXPLORE)

accept: tools ## what clients and operators see: kcat, the command line, what broke others, stops and kills
	$(GO) test -count=1 ./cmd/ringlog ./test/blackbox ./test/killtest

clients: ## real clients in Java, Python, JavaScript and Go against the real binary; installs them first, see docs/applications/clients.md
	tools/install-clients.sh bin/clients
	$(GO) test ./test/clienttest -count=1 -v -parallel=3 -timeout=$(TEST_TIMEOUT) -args -clients="$(CURDIR)/bin/clients" $(if $(CLUSTER),-cluster) $(if $(ROLLING),-rolling)

tier: ## tiered storage against SeaweedFS on loopback, which micromamba installs from conda-forge
	test -x bin/seaweedfs/bin/weed || micromamba create -y -p "$(CURDIR)/bin/seaweedfs" -c conda-forge seaweedfs
	test -f bin/clients/java/classes/ReadCommitted.class || tools/install-clients.sh bin/clients java
	$(GO) test ./test/tiertest -count=1 -v -timeout=$(TEST_TIMEOUT) $(TIER) -weed="$(CURDIR)/bin/seaweedfs/bin/weed" -java="$(CURDIR)/bin/clients/java"

deploy-test: ## the image, the compose file and the Debian package under Podman, and the chart under a kubelet; needs root on Debian
	GO=$(GO) tools/install-deploy-tools.sh
	GO=$(GO) tools/install-chart-tools.sh
	RINGLOG_DEPLOY=1 $(GO) test -p 1 -count=1 -v -timeout=$(TEST_TIMEOUT) ./test/deploytest ./test/charttest

tools: ## installs by package name what the tests drive the broker with
	tools/install-test-tools.sh

census: ## counts process-wide locks by call site under several loads; CENSUS holds flags, see docs/internals/testing.md
	RINGLOG_SOAK=1 $(GO) test ./test/costtest -count=1 -v -timeout=$(TEST_TIMEOUT) -run TestCensus -args $(CENSUS)

bench: ## figures count only on a quiet machine: see BENCHMARKS.md
	$(GO) test -run='^$$' -bench=. -benchmem ./...

benchmarks: ## measure what is missing for this commit and regenerate BENCHMARKS.md; needs root; PEERS holds flags, see docs/internals/performance.md
	$(GO) run ./tools/peers -publish $(PEERS)

storebench: ## engine/store against three Go libraries; STOREBENCH holds flags, of which -volume needs root
	$(GO) -C tools/storebench build -o "$(CURDIR)/bin/storebench" .
	bin/storebench -dir bin $(STOREBENCH)

niclab: build ## throughput on shaped links against `ringlog plan`; needs root; NICLAB holds flags
	$(GO) run ./tools/niclab $(NICLAB)

soak: export RAPID_SEED = 0
soak: tools build plain cross examples planted race fuzz clients tier deploy-test cut kernels aging client-seeds explore explore-routine ## days on two cores, hours with SEEDS=20; needs root
	RINGLOG_SOAK=1 $(GO) test -p 1 -count=1 -timeout=3h ./...
	RINGLOG_SOAK=1 $(GO) test -p 1 -count=1 -timeout=3h $(PLANTED_RUN) $(PLANTED_PACKAGES)
	$(GO) test -race -p 1 -count=1 -timeout=3h ./test/cuttest ./engine/store ./test/killtest \
	  -run '^Test(Cut|PowerCut)' -skip FlushesAreIgnored -args -cuts=3
	for round in $$(seq $(ROUNDS)); do \
	  RINGLOG_SOAK=1 $(GO) test ./test/killtest -count=1 -run 'TestKill|TestCut' -timeout=60m -args -kills=$(KILLS) -cuts=$(BINARY_CUTS) -seed=0 || exit 1; \
	done
	RINGLOG_SOAK=1 $(GO) test -p 1 ./test/killtest ./tools/chaos -count=1 -run 'TestKill|TestCut|TestChaos$$' -timeout=3h -args -shards=8
	RINGLOG_SOAK=1 $(GO) test ./test/hostiletest -count=1 -v -timeout=60m -run 'TestStorm|TestOverload' -args -overloads=20 -frames=$(STORM_FRAMES) -seed=$$(date +%s)
	RINGLOG_SOAK=1 $(GO) test ./engine/crashtest -count=1 -v -timeout=0 -run '^(TestEveryPair|TestRandom|TestCrashes|TestFlipped|TestScripts|TestCompaction)' \
	  -args -crash.first=$$(date +%s) -crash.seeds=$(SEEDS) -crash.exhaustive=16

clean:
	rm -rf bin dist
