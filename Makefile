# `make run` starts a broker, and `make check` tests it. CONTRIBUTING.md says when to use the other targets.

GO ?= go

# The tag adds `--io giouring`, whose library needs the linker flag. GOFLAGS passes both to every go command, including
# those that scripts and tests run. A command's own -tags or -ldflags replaces the value, and so must repeat it.
GO_TAGS = giouring
GO_LDFLAGS = -checklinkname=0
override GOFLAGS := $(or $(GOFLAGS),$(shell $(GO) env GOFLAGS)) -tags=$(GO_TAGS) -ldflags=$(GO_LDFLAGS)
export GOFLAGS

# ---- Building ----

.PHONY: build run release install dist clean

PREFIX ?= /usr/local
RELEASE = bin/release/ringlog
# Not every shell expands the tilde in PREFIX=~/.local.
INSTALLED = $(DESTDIR)$(patsubst ~/%,$(HOME)/%,$(PREFIX))

build:
	$(GO) build -o bin/ringlog ./cmd/ringlog

run: build ## builds and starts a broker; ARGS holds flags for `ringlog serve`
	bin/ringlog serve $(ARGS)

release: ## the static, stripped binary of `install`, `dist` and the Dockerfile
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags='$(GO_LDFLAGS) -s -w -X main.releaseVersion=$(RELEASE_VERSION)' -o "$(RELEASE)" ./cmd/ringlog

install: release ## the binary and shell completions, under PREFIX
	mkdir -p "$(INSTALLED)/bin" "$(INSTALLED)/share/bash-completion/completions"
	mkdir -p "$(INSTALLED)/share/zsh/site-functions" "$(INSTALLED)/share/fish/vendor_completions.d"
	install -m 755 $(RELEASE) "$(INSTALLED)/bin/ringlog"
	$(RELEASE) completion bash >"$(INSTALLED)/share/bash-completion/completions/ringlog"
	$(RELEASE) completion zsh >"$(INSTALLED)/share/zsh/site-functions/_ringlog"
	$(RELEASE) completion fish >"$(INSTALLED)/share/fish/vendor_completions.d/ringlog.fish"

dist: ## archives, Debian packages, container images and checksums in dist/
	GO=$(GO) tools/packaging/dist.sh

clean:
	rm -rf bin dist

# ---- What the test targets share ----

.PHONY: tools programs

# Packages tested at once, and the time limit for each. Most tests wait for disks and timers.
JOBS ?= 5
TEST_TIMEOUT ?= 30m
GOTEST = $(GO) test -p $(JOBS) -vet=off -timeout=$(TEST_TIMEOUT)

# Property tests use a fixed seed; `make soak` sets 0, which draws one.
export RAPID_SEED ?= 1
# Under -short, rapid divides its cases by five and their steps by two. These values give its defaults again.
short quick: export RAPID_CHECKS ?= 500
short quick: export RAPID_STEPS ?= 60
# The race detector would otherwise sleep for a second at the exit of each process.
export GORACE ?= atexit_sleep_ms=0

# STEP goes before a command. It prints the elapsed time, and adds it to REPORT with the skipped and failed tests.
PROGRAMS = $(CURDIR)/bin/check
REPORT = $(PROGRAMS)/check.report
TESTREPORT = "$(PROGRAMS)/testreport"
STEP = $(TESTREPORT) "$(REPORT)" $@

tools: ## installs by package name what the tests drive the broker with
	tools/install-test-tools.sh

programs:
	$(GO) build -o "$(PROGRAMS)/" ./tools/testreport

# ---- The first half of the gate ----

.PHONY: check short planted-engine examples-quick

check: tools programs ## every in-process test and a few process tests; Go's test cache skips the unchanged packages
	@rm -f "$(REPORT)"
	@$(MAKE) --no-print-directory --keep-going short planted-engine examples-quick; \
	  status=$$?; $(TESTREPORT) "$(REPORT)"; exit $$status

# Tests and the compiler have small heaps, which Go's default would collect all the time.
short planted-engine examples-quick processes vet test: export GOGC ?= 400

# These start first, so that the other packages compile and run while they wait.
SLOW_PACKAGES = ./server ./server/securitytest ./engine ./cmd/ringlog ./net/loop ./test/releasetest

short: programs ## -short skips the process tests, which are those that launch the binary
	$(STEP) $(GOTEST) -short $(SLOW_PACKAGES) ./...

# Deliberate bugs are compiled only with this tag, and the names of their tests start with TestPlanted.
PLANTED_TAGS = -tags=$(GO_TAGS),planted
PLANTED_PACKAGES = ./engine ./engine/crashtest

planted-engine: programs ## checks that the engine's tests catch broken durability rules
	$(STEP) $(GOTEST) $(PLANTED_TAGS) -run TestPlanted $(PLANTED_PACKAGES)

NO_SQLITE = -tags=$(GO_TAGS),nosqlite

examples-quick: programs ## without SQLite, and without the two examples that TestExamples of server/internal/extensiontest runs
	$(GO) -C examples list $(NO_SQLITE) -test -deps ./... >/dev/null
	cd examples && $(STEP) $(GOTEST) $(NO_SQLITE) $$($(GO) list $(NO_SQLITE) ./... | grep -v -e /embedded -e /lineprotocol)

# ---- The second half of the gate, which .ci/run adds ----

.PHONY: check-rest many-brokers processes vet console-types plain-quick race-packages race-selected race-frontends

REST_REPORT = $(PROGRAMS)/check-rest.report

# Dozens of brokers on two cores miss their timeouts. So the steps that launch many of them take turns in one job, the
# other steps run beside it, and each tests fewer packages at once than `make check`.
check-rest: programs ## after `make check`, whose report it continues
	cp "$(REPORT)" "$(REST_REPORT)"
	@$(MAKE) --no-print-directory --keep-going --jobs=2 JOBS=3 REPORT="$(REST_REPORT)" \
	  many-brokers vet plain-quick race-packages race-selected; \
	  status=$$?; $(TESTREPORT) "$(REST_REPORT)"; exit $$status

many-brokers: programs
	@$(MAKE) --no-print-directory processes; status=$$?; $(MAKE) --no-print-directory race-frontends && exit $$status

processes: programs ## the process tests that the last `make check` skipped
	$(STEP) $(GOTEST) -count=1 $$($(TESTREPORT) -process-tests "$(REPORT)")

STATICCHECK = "$(PROGRAMS)/staticcheck"
NO_C_ZSTD = -tags=$(GO_TAGS),pebblegozstd

vet: programs console-types ## go vet and staticcheck, also on the deliberate bugs and the module of tools/storebench
	$(STEP) $(GO) vet ./...
	$(STEP) $(GO) build -o $(STATICCHECK) honnef.co/go/tools/cmd/staticcheck
	$(STEP) $(STATICCHECK) -tags=$(GO_TAGS) ./...
	$(STEP) $(GO) vet $(PLANTED_TAGS) $(PLANTED_PACKAGES)
	$(STEP) $(STATICCHECK) $(PLANTED_TAGS) $(PLANTED_PACKAGES)
	cd tools/storebench && $(STEP) $(GO) vet $(NO_C_ZSTD) .
	cd tools/storebench && $(STEP) $(STATICCHECK) $(NO_C_ZSTD) .

TSC = tsc --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2022

console-types: programs
	if command -v tsc >/dev/null; then $(STEP) $(TSC) admin/console/assets/*.js; \
	else echo "tsc is not installed; the console's scripts are not checked"; fi

plain-quick: programs ## without the tag, the only package that it changes; test/releasetest type-checks the others
	$(STEP) $(GOTEST) -tags= -ldflags= ./engine/disk/backend

# These tests of the store move much data or reopen it often, and would take most of the step's time.
SLOW_STORE_TESTS = StoreBehavesLikeSlices|TruncationOfALargeAppend|LargeChangeDoesNotFail|RepairAcceptsAShortenedLog|DamagedLogIsAnError|SpareRAMOption

race-packages: programs
	$(STEP) $(GOTEST) -race -skip '^Test($(SLOW_STORE_TESTS))' ./group/coord ./engine/store ./cluster/peer ./internal/auth/tlsconn

race-selected: programs ## the tests in .ci/race-tests.txt, from packages that are too slow to run whole
	$(STEP) $(GOTEST) -race -run "$$(grep '^Test' .ci/race-tests.txt | paste -s -d '|' -)" \
	  ./broker ./broker/internal/lagwatch ./buffer ./engine ./net/... ./replication

race-frontends: programs ## TestExamples builds its program without the detector
	$(STEP) $(GOTEST) -race -skip '^TestExamples$$' ./client/... ./frontend/... ./extension/... ./server/internal/extensiontest

# ---- While editing ----

.PHONY: quick lint test docs

# Each of these takes a few seconds at most.
QUICK_PACKAGES = ./test/lint ./buffer ./record ./meta ./group/... ./broker/internal/... ./internal/base/... ./internal/nativewire \
  ./engine/compact ./engine/journal ./engine/plan ./engine/replica ./engine/segment ./cluster/controller ./cluster/rpc \
  ./frontend/native ./frontend/kafka/fetchsession ./frontend/security ./extension/gateway/...

quick: console-types ## go vet and the fast packages
	$(GO) vet ./...
	$(GOTEST) -short $(QUICK_PACKAGES)

lint: vet ## and the rules for imports, links and style
	$(GO) test ./test/lint

test: tools ## the in-process and the process tests in one run
	$(GOTEST) ./test/opstest $(SLOW_PACKAGES) ./...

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

# ---- Before a release ----

.PHONY: scenarios operator-scenarios disk-scenarios single-scenarios

SCENARIOS_REPORT = $(PROGRAMS)/scenarios.report

scenarios: tools programs ## once, the scenarios that are too long for the gate; needs root; SCENARIOS holds flags such as -run
	@rm -f "$(SCENARIOS_REPORT)"
	@$(MAKE) --no-print-directory --keep-going REPORT="$(SCENARIOS_REPORT)" operator-scenarios disk-scenarios single-scenarios; \
	  status=$$?; $(TESTREPORT) "$(SCENARIOS_REPORT)"; exit $$status

# These targets name each test that calls testenv.SoakOnly, or its package, which test/lint checks. They leave out the campaigns
# TestRandomFaults and TestChaos, the power cuts and the measurement TestCensus, all of which `make soak` runs.
SCENARIO_TEST = $(GO) test -p 2 -parallel 4 -vet=off -count=1 -timeout=2h
OPERATOR_SCENARIO_PACKAGES = ./test/opstest ./test/releasetest ./server ./server/securitytest ./test/consoletest ./test/tiertest \
  ./admin/drill ./tools/explorer
DISK_SCENARIO_PACKAGES = ./test/killtest ./engine/disk/backend

operator-scenarios disk-scenarios single-scenarios: export RINGLOG_SOAK = 1

operator-scenarios: programs
	$(STEP) $(SCENARIO_TEST) $(SCENARIOS) -skip '^TestRandomFaults$$' $(OPERATOR_SCENARIO_PACKAGES)

disk-scenarios: programs
	$(STEP) $(SCENARIO_TEST) $(SCENARIOS) -skip '^TestCut' $(DISK_SCENARIO_PACKAGES)

single-scenarios: programs ## from packages whose other tests would run for hours
	$(STEP) $(SCENARIO_TEST) -run '^(TestOverload|TestLargeClusterFailsOver|TestSpareRules)$$' $(SCENARIOS) ./test/hostiletest ./test/sim ./engine/model
	$(STEP) $(SCENARIO_TEST) $(PLANTED_TAGS) \
	  -run '^(TestScriptsOfSeveralShards|TestPlantedBrokenRulesAreNoticed|TestPlantedStagingFaultsAreNoticed)$$' $(SCENARIOS) ./engine/crashtest

# ---- Longer tests, each for one kind of change ----

.PHONY: race planted plain examples cross fuzz kill cut kernels chaos aging client-seeds explore explore-routine \
  clients tier deploy-test census soak

# `make race` omits the packages that run on one goroutine, and the slowest tests of `make kill` and `make cut`.
ONE_GOROUTINE = engine/crashtest|engine/faulttest|engine/model|test/lint|test/sim
SLOW_KILL_TESTS = TestKillManyPartitions|TestFailingDisk|TestFullDisk|TestFullDiskOfOldValues|TestNearlyFullDisk|TestReadOnlyFileSystem|TestThrottledDisk|TestSeveralDisks
RACE_TEST = $(GO) test -race -count=1 -timeout=$(TEST_TIMEOUT)

race: ## everything in which goroutines meet
	$(RACE_TEST) $$($(GO) list ./... | grep -vE '/($(ONE_GOROUTINE)|test/killtest)$$')
	$(RACE_TEST) -skip '^($(SLOW_KILL_TESTS))$$' ./test/killtest
	$(RACE_TEST) $(PLANTED_TAGS) -run TestPlanted ./engine

planted: ## checks that the simulation catches deliberate bugs
	$(GOTEST) $(PLANTED_TAGS) ./test/sim ./net/zerocopy ./group -run TestPlanted

plain: plain-quick ## checks that `go build` works without the tag and the linker flag
	$(GO) build -tags= -ldflags= -o bin/ringlog-plain ./cmd/ringlog

examples: ## the separate modules, whose SQLite and pebble are slow to compile
	$(GO) -C examples test -timeout=$(TEST_TIMEOUT) ./...
	$(GO) -C examples vet ./...
	$(GO) -C tools/storebench test -timeout=$(TEST_TIMEOUT) .

# test/releasetest type-checks the same platforms.
cross: ## compiles and links everything for the other platforms
	CGO_ENABLED=0 GOOS=darwin GOARCH=arm64 $(GO) build ./...
	CGO_ENABLED=0 GOOS=freebsd GOARCH=amd64 $(GO) build ./...
	CGO_ENABLED=0 GOOS=linux GOARCH=arm64 $(GO) build ./...

# Seconds for each fuzz target.
FUZZ_SECONDS ?= 5

fuzz:
	GO=$(GO) tools/fuzz.sh $(FUZZ_SECONDS)

# Kills for each disk backend.
KILLS ?= 25

kill: ## the real binary, killed under load, with either disk, one partition and thousands
	RINGLOG_SOAK=1 $(GO) test ./test/killtest -count=1 -v -run TestKill -args -kills=$(KILLS)

# Power cuts of each device under the engine, the store and the binary.
CUTS ?= 60
STORE_CUTS ?= 10
BINARY_CUTS ?= 20
# SHARDS=8 uses eight shards, between which logs keep moving. SHARDS=8,1,4 changes the count at each restart.
SHARDS ?=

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

# At least 10m.
AGING_DURATION ?= 2h

aging: build ## one cluster under steady churn and restarts; fails if its costs keep rising; Linux only
	$(GO) test ./test/agingtest -count=1 -v -timeout=0 -args -binary="$(CURDIR)/bin/ringlog" -duration=$(AGING_DURATION)

CLIENT_SEEDS_DURATION ?= 2h

client-seeds: ## random programs that use the native client, on a simulated network, from fresh seeds
	$(GO) test ./test/clientsim -count=1 -v -timeout=0 -args -first=0 -duration=$(CLIENT_SEEDS_DURATION)

explore: build ## random histories of operator events on real clusters; EXPLORE holds flags, see docs/internals/testing.md
	$(GO) run ./tools/explorer -binary bin/ringlog -seed 0 -duration 20m $(EXPLORE)

explore-routine: build ## the same with only routine events, and no operator
	$(GO) run ./tools/explorer -binary bin/ringlog -routine -keep bin/explorer/routine -seed 0 -duration 10m $(EXPLORE)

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

census: ## counts process-wide locks by call site under several loads; CENSUS holds flags, see docs/internals/testing.md
	RINGLOG_SOAK=1 $(GO) test ./test/costtest -count=1 -v -timeout=$(TEST_TIMEOUT) -run TestCensus -args $(CENSUS)

# Rounds of kills and cuts, crash scripts, and malformed requests.
ROUNDS ?= 10
SEEDS ?= 2000
STORM_FRAMES ?= 1000000

soak: export RAPID_SEED = 0
soak: tools build plain cross examples planted race fuzz clients tier deploy-test cut kernels aging client-seeds explore explore-routine ## days on two cores, hours with SEEDS=20; needs root
	RINGLOG_SOAK=1 $(GO) test -p 1 -count=1 -timeout=3h ./...
	RINGLOG_SOAK=1 $(GO) test -p 1 -count=1 -timeout=3h $(PLANTED_TAGS) -run TestPlanted $(PLANTED_PACKAGES)
	$(GO) test -race -p 1 -count=1 -timeout=3h ./test/cuttest ./engine/store ./test/killtest \
	  -run '^Test(Cut|PowerCut)' -skip FlushesAreIgnored -args -cuts=3
	for round in $$(seq $(ROUNDS)); do \
	  RINGLOG_SOAK=1 $(GO) test ./test/killtest -count=1 -run 'TestKill|TestCut' -timeout=60m -args -kills=$(KILLS) -cuts=$(BINARY_CUTS) -seed=0 || exit 1; \
	done
	RINGLOG_SOAK=1 $(GO) test -p 1 ./test/killtest ./tools/chaos -count=1 -run 'TestKill|TestCut|TestChaos$$' -timeout=3h -args -shards=8
	RINGLOG_SOAK=1 $(GO) test ./test/hostiletest -count=1 -v -timeout=60m -run 'TestStorm|TestOverload' -args -overloads=20 -frames=$(STORM_FRAMES) -seed=$$(date +%s)
	RINGLOG_SOAK=1 $(GO) test ./engine/crashtest -count=1 -v -timeout=0 -run '^(TestEveryPair|TestRandom|TestCrashes|TestFlipped|TestScripts|TestCompaction)' \
	  -args -crash.first=$$(date +%s) -crash.seeds=$(SEEDS) -crash.exhaustive=16

# ---- Measurements ----

.PHONY: bench benchmarks storebench niclab

bench: ## figures count only on a quiet machine: see BENCHMARKS.md
	$(GO) test -run='^$$' -bench=. -benchmem ./...

benchmarks: ## measure what is missing for this commit and regenerate BENCHMARKS.md; needs root; PEERS holds flags, see docs/internals/performance.md
	$(GO) run ./tools/peers -publish $(PEERS)

storebench: ## engine/store against three Go libraries; STOREBENCH holds flags, of which -volume needs root
	$(GO) -C tools/storebench build -o "$(CURDIR)/bin/storebench" .
	bin/storebench -dir bin $(STOREBENCH)

niclab: build ## throughput on shaped links against `ringlog plan`; needs root; NICLAB holds flags
	$(GO) run ./tools/niclab $(NICLAB)
