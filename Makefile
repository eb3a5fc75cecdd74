# Bare `make` prints this help. CI runs only these targets.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
BIN := bin
TOOLS := $(CURDIR)/bin/tools
export PATH := $(TOOLS):$(PATH)
# Property tests draw the same cases in every run. With 0, as in make nightly, they draw new ones.
export RAPID_SEED ?= 9944218954477259810

# The compiler and the linters spend much of their time collecting garbage. Tests must not inherit these settings.
ROOMY := GOGC=400 GOMEMLIMIT=3GiB
# Without debug information, and with one thread for each package, compiling takes a fifth less. -trimpath lets all
# checkouts, those of the releases too, share what is compiled.
QUICK_FLAGS := -trimpath '-gcflags=all=-dwarf=false -c=1'
# These spare the build its dearest packages. The tag replaces Pebble's zstd in C by that in Go, which the released
# binaries have too. The libraries are large, and little of their code runs often enough to repay its inlining.
NOT_INLINED := redis twmb jackc aws gogo getsentry nats-io
BUILD_FLAGS := -tags=pebblegozstd $(foreach owner,$(NOT_INLINED),'-gcflags=github.com/$(owner)/...=-dwarf=false -c=1 -l')
# Tests spend little of their time in these packages, so optimizing them would cost more than it saves.
NOT_OPTIMIZED := sealane/sealane/test/node getkin/... santhosh-tekuri/... chromedp/...
BUILD_FLAGS += $(foreach pattern,$(NOT_OPTIMIZED),'-gcflags=github.com/$(pattern)=-dwarf=false -c=1 -l -N')
# These targets compile each package once between them. GOFLAGS also reaches the builds that tests and scripts start.
SHARED_BUILD := build test test-build test-fast test-repeat check check-build nightly compat test-compat compat-logs compat-data \
  docs sdk verify-vet verify-lint verify-proto-compat verify-go-compat verify-bench bench-history bench-customers \
  bench-pause bench-console bench-sdk bench-kafka
GIVEN_FLAGS := $(shell $(GO) env GOFLAGS)
$(SHARED_BUILD): export GOFLAGS = $(GIVEN_FLAGS) $(QUICK_FLAGS) $(BUILD_FLAGS)

BUF_VERSION := v1.76.0
STATICCHECK_VERSION := v0.8.2
PROTOBUF_VERSION := v1.36.12
VTPROTOBUF_VERSION := v0.6.1
GRPC_PLUGIN_VERSION := v1.6.2
GATEWAY_VERSION := v2.35.0
NFPM_VERSION := v2.49.1
BENCHSTAT_VERSION := v0.0.0-20260929162123-406019bb8b68
VERSION ?= $(shell deploy/version)
LDFLAGS := -X github.com/sealane/sealane/server.Version=$(VERSION)

.PHONY: help
help: ## what can be done here
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  make %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: build
build: ## build bin/sealane, without the information for a debugger
	$(ROOMY) $(GO) build -ldflags '-w $(LDFLAGS)' -o $(BIN)/sealane ./cmd/sealane

.PHONY: demo
demo: build ## see one node deliver, retry, hold, recover and account for everything
	$(BIN)/sealane demo

.PHONY: dist
dist: $(TOOLS)/nfpm sdk-tools ## archives, Debian packages, the wheel, the npm tarball, the chart and checksums in dist/; PLATFORMS=linux/amd64 builds only that
	deploy/dist $(VERSION)

.PHONY: test-dist
test-dist: dist ## run the demo from an archive, from a Debian package and after go install
	SEALANE_TEST_SCALE=full $(GO) test -count=1 -timeout 20m -run TestPackages -v ./test/deploy
	SEALANE_TEST_SCALE=full $(GO) test -count=1 -timeout 20m -run TestInstallFromGit -v ./test/sdk

.PHONY: test-image test-systemd
test-image: ## build the Dockerfile with buildah, and run three nodes from the image; needs root
	@test/support/programs/install ip buildah debian-tree
	SEALANE_TEST_SCALE=full $(GO) test -count=1 -timeout 25m -run TestImage -v ./test/deploy

test-systemd: export PLATFORMS = linux/$(shell $(GO) env GOARCH)
test-systemd: dist ## install the Debian package on three hosts under systemd; needs root
	@test/support/programs/install ip systemd-nspawn debian-tree
	SEALANE_TEST_SCALE=full $(GO) test -count=1 -timeout 20m -run TestSystemd -v ./test/deploy

KUBERNETES := 1.32 1.34

.PHONY: test-kubernetes
test-kubernetes: ## upgrade and recover the Helm chart in real Kubernetes control planes; needs micromamba
	@test/support/programs/install helm $(KUBERNETES:%=kubernetes-%)
	SEALANE_TEST_KUBERNETES='$(KUBERNETES)' $(GO) test -count=1 -timeout 30m -run TestChartInKubernetes -v ./test/deploy

$(TOOLS)/nfpm:
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@$(NFPM_VERSION)

PROGRAMS := chromium curl ip jq promtool nginx node tinyproxy postgres pgbouncer redis-server kcat helm rclone openssl \
  grpcurl java-libraries kafka-4.4.0 moto-5.2.7 php

.PHONY: test-fast
test-fast: ## a part of make test for use while editing: the packages' own short tests, with Go's cache of results
	$(GO) test -short -vet=off $$($(GO) list ./... | grep -vE '/(test/|powercut)')

# Everything is compiled before the first test starts, so that no test competes with the compiler. test/support/programs finds
# the nodes in bin/test current, because it has the same flags.
BUILD_NODE := $(ROOMY) $(GO) build -buildvcs=false -ldflags=-w

COMPILED_LEVEL := check
test: COMPILED_LEVEL := test

.PHONY: test-build check-build release-binaries
test-build:
	@echo "Compiling the tests. The first time, this takes several minutes."
	@$(ROOMY) SEALANE_TEST_LEVEL=$(COMPILED_LEVEL) test/run -c
	@$(BUILD_NODE) -o $(BIN)/test/sealane ./cmd/sealane

check-build: test-build release-binaries
	$(BUILD_NODE) -tags=faults,pebblegozstd -o $(BIN)/test/sealane-faults ./cmd/sealane

release-binaries:
	@$(call for-releases,the tests that need the binary,$(ROOMY) test/compat/release binary $$release)

# No result is cached, because the cache does not see the sources of the binaries that tests start. Simulated clusters
# make much garbage, which GOGC has collected less often. The nodes that tests start do not inherit it.
ALL_TESTS := GOGC=400 test/run

.PHONY: test
test: test-build ## every package, simulated clusters, the last release's data and a kill audit; needs Go alone
	@SEALANE_TEST_LEVEL=test $(ALL_TESTS)
	@echo
	@echo "All tests of this level pass. test/README.md describes the other levels:"
	@echo "  make check          adds the linters, real servers, a browser and the clients, which it installs"
	@echo "  make nightly        adds the long tests, the race detector, fuzzing, chaos and new seeds"
	@echo "  make release-check  adds all versions, the packages, the image, systemd, Kubernetes and soaks"

.PHONY: test-repeat
test-repeat: ## the tests that a change has touched, 30 times on a busy machine; BASE=main names where the change begins
	@test/repeat $(BASE)

NPM_PROJECTS := web sdk/typescript test/integration/testdata/verifiers test/console/testdata/provider

%/node_modules/.package-lock.json: %/package-lock.json
	cd $* && npm ci --ignore-scripts --no-audit --no-fund --loglevel error

.PHONY: announce-installs test-programs
announce-installs:
	@echo "This installs what is missing of the following. make test installs nothing."
	@echo "  into the checkout: linters, generators, and packages of npm and Python"
	@echo "  into $(BIN)/programs, or as root from Debian's packages into the system:"
	@echo "    $(PROGRAMS) npm shellcheck"

test-programs: announce-installs sdk-tools
	@test/support/programs/install $(PROGRAMS)
	@test/outbox/install quick
	@if command -v npm >/dev/null; then $(MAKE) -s $(NPM_PROJECTS:%=%/node_modules/.package-lock.json); fi

.PHONY: test-compat
test-compat: release-binaries
	SEALANE_TEST_LEVEL=nightly $(GO) test -count=1 -vet=off -timeout 25m $(if $(RELEASE),-run '/^$(RELEASE)$$') ./test/compat/...

RACE := SEALANE_TEST_LEVEL=$(or $(SEALANE_TEST_LEVEL),check) $(GO) test -race -vet=off -timeout 28m

# The tests of whole nodes take about an hour, so they are divided by their first letter.
RACE_NODES := race-nodes-A-D race-nodes-E-M race-nodes-N-R race-nodes-S-Z

.PHONY: race race-server $(RACE_NODES) race-storage race-commands race-rest
race: race-server $(RACE_NODES) race-storage race-commands race-rest ## the tests of the concurrent packages under the race detector

LAYERS := base mapping replica management service listener

race-server:
	$(RACE) -parallel 1 ./server $(LAYERS:%=./internal/%/...)
	$(RACE) -tags faults,pebblegozstd ./internal/base/fault

$(RACE_NODES): race-nodes-%:
	$(RACE) -parallel 1 -run '^(Test|Fuzz)[$*]' ./test/node

race-storage:
	$(RACE) ./replication/... ./storage/... ./shard/host/... ./controlops/coordinator

race-commands:
	$(RACE) ./cmd/...

race-rest: test-programs
	$(RACE) ./internal/delivery/... ./internal/program/sink ./client ./test/client ./test/brokers ./test/outbox

.PHONY: race-short
race-short: ## a minute of make race: the store and Raft
	$(RACE) -timeout 10m -short ./storage/... ./replication

.PHONY: check
check: announce-installs ## what CI runs: make test, the linters, and the main path of each suite with its real servers
	@$(MAKE) --no-print-directory -j2 dependencies before-tests
	@$(MAKE) --no-print-directory -j2 -o announce-installs check-build test-programs
	@nice -n 19 $(MAKE) --no-print-directory --keep-going -o test-build beside-tests & beside=$$!; \
	  status=0; SEALANE_TEST_LEVEL=check $(ALL_TESTS) || status=$$?; wait $$beside; exit $$status

# The quick checks mostly wait for downloads, so other modules' packages are compiled meanwhile. Ours cannot be, because
# verify-generated writes some of them.
.PHONY: dependencies before-tests
dependencies:
	@$(ROOMY) $(GO) build github.com/cockroachdb/pebble/v2 github.com/hashicorp/raft google.golang.org/grpc

before-tests:
	@$(MAKE) --no-print-directory -j1 verify-format verify-shell verify-proto verify-proto-compat verify-generated \
	  verify-console sdk-tools

# The tests with clusters leave a quarter of the processor idle. This work has no timeouts, so it can take that share.
.PHONY: beside-tests
beside-tests: verify-vet verify-lint verify-go-compat verify-bench verify-sdk

.PHONY: verify-format
verify-format: ## is the code formatted? (fix: make fix-format)
	@out="$$(gofmt -l $$(git ls-files '*.go' | grep -vE '^(api|internal)/gen/'))"; if [ -n "$$out" ]; then echo "not formatted:"; echo "$$out"; exit 1; fi

.PHONY: fix-format
fix-format: ## format the code
	gofmt -w $$(git ls-files '*.go' | grep -vE '^(api|internal)/gen/')

.PHONY: verify-vet
verify-vet: ## go vet
	$(ROOMY) $(GO) vet ./...

# Runs a command in the copies of the module from which the tests were compiled. Tests are ordinary files there, and
# end in _test_.go. In the module itself, a linter would have them compiled again, and read each package twice.
in-test-sources = for source in $(BIN)/test/*.source; do (set -x; cd $$source; $(1)); done

.PHONY: verify-lint
verify-lint: $(TOOLS)/staticcheck test-build ## staticcheck; the project's own rules are in test/layering
	@$(call in-test-sources,$(ROOMY) $(TOOLS)/staticcheck -tests=false ./...)

.PHONY: verify-shell
verify-shell: ## shellcheck
	@test/support/programs/install shellcheck
	@PATH=$(BIN)/programs:$$PATH; if command -v shellcheck >/dev/null; then set -x; \
	  shellcheck -S warning deploy/{dist,dist-sdk,version} deploy/debian/{postinst,prerm} test/compat/{record,release} \
	  test/deploy/hosts test/support/programs/install test/outbox/install test/{fuzz,nightly,repeat,run}; fi

.PHONY: verify-proto
verify-proto: $(TOOLS)/buf ## lint the protos
	$(TOOLS)/buf lint

# Runs a command for the last release, or at full scale for each, with its source in $$released. The last one suffices
# because it was compared with those before it. RELEASE=0.8 selects one. test/compat/release says when there is no source.
RELEASES = $(or $(RELEASE),$$(test/compat/release names $(if $(filter full,$(SEALANE_TEST_SCALE)),,| tail -1)))
for-releases = for release in $(RELEASES); do \
  released="$$(test/compat/release source $$release)"; \
  if [ -z "$$released" ]; then echo "SKIPPED: $(1) of release $$release"; else (set -x; $(2)); fi; done

# test/compat/breaks.txt has the intended breaks of the last release, so only that one can be compared.
verify-proto-compat verify-go-compat: RELEASES = $$(test/compat/release names | tail -1)
APICHECK := $(ROOMY) $(GO) run ./test/compat/internal/apicheck

.PHONY: verify-proto-compat
verify-proto-compat: $(TOOLS)/buf ## buf breaking against the last release
	@$(call for-releases,buf breaking,$(APICHECK) -buf $(TOOLS)/buf $$release "$$released")

.PHONY: verify-go-compat
verify-go-compat: ## apidiff of the promised packages against the last release
	@$(call for-releases,apidiff,$(APICHECK) $$release "$$released")

.PHONY: compat
compat: verify-proto-compat verify-go-compat test-compat ## only the checks against the releases; see test/compat/README.md

.PHONY: compat-logs compat-data
compat-logs: ## record the logs of test/compat again, with the released source; RELEASE=0.8 records only that one
	for release in $(or $(RELEASE),$$(test/compat/release names)); do test/compat/record $$release; done

compat-data: release-binaries ## record the directories and backups of test/compat again, with the released binaries; RELEASE=0.8 as above
	$(GO) test -count=1 -timeout 25m -run 'TestFresh(Data|Cluster)/^$(or $(RELEASE),.*)$$' ./test/compat -record

.PHONY: proto
proto: $(TOOLS)/buf proto-plugins ## generate api/gen and internal/gen from api/proto
	$(TOOLS)/buf generate

.PHONY: docs
docs: ## generate docs/reference from the code
	$(GO) test -count=1 -run '^TestReferenceOf' ./cmd/sealane ./test/node -rewrite

.PHONY: proto-plugins
proto-plugins:
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install google.golang.org/protobuf/cmd/protoc-gen-go@$(PROTOBUF_VERSION)
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install github.com/planetscale/vtprotobuf/cmd/protoc-gen-go-vtproto@$(VTPROTOBUF_VERSION)
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install google.golang.org/grpc/cmd/protoc-gen-go-grpc@$(GRPC_PLUGIN_VERSION)
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install github.com/grpc-ecosystem/grpc-gateway/v2/protoc-gen-grpc-gateway@$(GATEWAY_VERSION)
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install github.com/grpc-ecosystem/grpc-gateway/v2/protoc-gen-openapiv2@$(GATEWAY_VERSION)

.PHONY: verify-generated
verify-generated: proto ## are api/gen and internal/gen what the protos generate? (fix: make proto)
	@if [ -n "$$(git status --porcelain {api,internal}/gen)" ]; then echo "the code differs from the protos:"; git status --short {api,internal}/gen; exit 1; fi

# Buf publishes its binary on npm too. That saves two minutes of compiling.
$(TOOLS)/buf:
	if command -v npm >/dev/null && npm install --prefix $(TOOLS)/.buf --ignore-scripts --no-audit --no-fund --no-save @bufbuild/buf@$(BUF_VERSION:v%=%); \
	then ln -sf .buf/node_modules/.bin/buf $@; \
	else $(ROOMY) GOBIN=$(TOOLS) $(GO) install github.com/bufbuild/buf/cmd/buf@$(BUF_VERSION); fi

$(TOOLS)/staticcheck:
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)

.PHONY: console
console: web/node_modules/.package-lock.json ## regenerate the console's API types, format its source and bundle it
	cd web && npm run -s schema && npm run -s format && npm run -s build

.PHONY: verify-console console-typecheck console-lint console-verify-bundle
verify-console: ## the console's types, its lint, and is its bundle current? (fix: make console)
	@test/support/programs/install node npm
	@if command -v npm >/dev/null; then $(MAKE) --no-print-directory console-typecheck console-lint console-verify-bundle; fi

console-typecheck console-lint console-verify-bundle: web/node_modules/.package-lock.json
	cd web && npm run -s $(@:console-%=%)

PYTHON := $(CURDIR)/$(BIN)/programs/sdk-python
WEBHOOKS_PYTHON := $(BIN)/programs/standardwebhooks-1.4.2
RUFF = $(PYTHON) -m ruff --config sdk/python/pyproject.toml
PYTHON_FILES := sdk/python examples test/sdk test/outbox test/webservers

.PHONY: sdk sdk-tools verify-sdk fix-sdk-format bench-sdk
sdk: ## generate the OpenAPI documents under api, and the types and plain calls of the Python and TypeScript clients; a test checks that they are current
	$(GO) run ./internal/program/sdkgen

sdk-tools:
	@test/support/programs/install node npm sdk-python $(notdir $(WEBHOOKS_PYTHON))
	@if command -v npm >/dev/null; then $(MAKE) -s sdk/typescript/node_modules/.package-lock.json; fi

verify-sdk: sdk-tools ## ruff, mypy, tsc, ESLint and the format of the clients (fix: make fix-sdk-format)
	if [ -x $(PYTHON) ]; then $(RUFF) check $(PYTHON_FILES); $(RUFF) format --check $(PYTHON_FILES); cd sdk/python; $(PYTHON) -m mypy src; fi
	if [ -x $(PYTHON) ] && [ -x $(WEBHOOKS_PYTHON) ]; then \
	  $(PYTHON) -m mypy --strict --python-executable $(WEBHOOKS_PYTHON) examples/receiver/receiver.py; fi
	if command -v npm >/dev/null; then cd sdk/typescript; npm run -s typecheck; npm run -s lint; fi

fix-sdk-format: sdk-tools
	$(RUFF) format $(PYTHON_FILES)
	cd sdk/typescript && npm run -s format

bench-sdk: sdk-tools ## rate, CPU time and memory of the Python and TypeScript clients beside the Go client; ENTRIES=300000
	$(GO) test ./test/sdk -timeout 60m -run '^$$' -bench Clients -benchtime 1x -v -entries $(or $(ENTRIES),300000)

.PHONY: bench-console
bench-console: ## time to each console page's first rows, with 10,000 destinations and a million dead letters
	@test/support/programs/install chromium
	$(GO) test ./test/console -timeout 2h -run '^$$' -bench FirstRows -benchtime 15x $(CONSOLE_BENCH)

.PHONY: fuzz
fuzz: ## thirty seconds of each fuzz target; FUZZ='shard storage' chooses folders
	@test/fuzz $(FUZZ)

NATS_SERVERS := nats-server-2.10.27 nats-server-2.11.17 nats-server-2.15.4
REDIS_SERVERS := redis-server-6.2.6 redis-server redis-server-7.4.7 redis-server-8.8.0 valkey-server-9.1.0
REDIS_TESTS := TestRedis|(Conformance|LostResponse|Recreated|ArriveWhole|WrongCredentials)/redis
KAFKA_SERVERS := kafka-3.9.2 kafka-4.4.0
KAFKA_TESTS := TestKafka|(Conformance|LostResponse|LateRequest|Recreated|ArriveWhole|WrongCredentials|^TestKillAudit)/kafka
SERVER_TESTS := $(NATS_SERVERS:%=test-%) $(REDIS_SERVERS:%=test-%) $(KAFKA_SERVERS:%=test-%)

.PHONY: test-servers test-nats test-redis test-kafka $(SERVER_TESTS)
test-servers: test-nats test-redis test-kafka ## the broker tests with their kill audits, on each version of the servers
test-nats: $(NATS_SERVERS:%=test-%)
test-redis: $(REDIS_SERVERS:%=test-%)
test-kafka: $(KAFKA_SERVERS:%=test-%)

$(KAFKA_SERVERS:%=test-%): test-%:
	@test/support/programs/install kcat $*
	SEALANE_TEST_SCALE=full SEALANE_TEST_KAFKA=$* $(GO) test -count=1 -vet=off -timeout 28m -run '$(KAFKA_TESTS)' \
	  -skip EachProtocol -v ./test/brokers

.PHONY: bench-kafka
bench-kafka: BUILD_FLAGS :=
bench-kafka: ## messages a second into three Kafka brokers, beside franz-go's producer
	@test/support/programs/install kafka-4.4.0
	$(GO) test ./test/brokers -timeout 28m -run '^$$' -bench Kafka -benchtime 3x -count 3

$(NATS_SERVERS:%=test-%): test-%:
	@test/support/programs/install $*
	SEALANE_TEST_NATS=$* $(GO) test -count=1 -vet=off -timeout 20m -run TestNATSServer -v ./test/brokers

$(REDIS_SERVERS:%=test-%): test-%:
	@test/support/programs/install redis-server $*
	SEALANE_TEST_REDIS=$* $(GO) test -count=1 -vet=off -timeout 20m -run '$(REDIS_TESTS)' -v ./test/brokers

.PHONY: nightly release-check
nightly: test-programs check-build ## the long tests, races, fuzzing, chaos and new seeds; PARTS='chaos fuzz' runs only those
	@test/support/programs/install haproxy apache2 php-fpm gunicorn-27.0.1 uwsgi_python3
	@test/nightly $(PARTS)

release-check: test-programs ## versions, packages, soaks and all else at full scale, in parts; PARTS=--list names them
	@test/release-check $(PARTS)

# test/bench is a module of its own. -mod=mod lets its go.mod follow ours. The published figures are of a binary without
# BUILD_FLAGS.
.PHONY: bench-build
bench-build: BUILD_FLAGS :=
bench-build: build
	cd test/bench && $(GO) build -mod=mod -o ../../$(BIN)/bench .

# BENCH takes flags, for example BENCH='-rounds 2 -run 2s'; bin/bench -h names them.
.PHONY: bench
bench: bench-build ## measure Sealane beside a bare Go POST loop; results in bin/bench-results
	$(BIN)/bench $(BENCH)

.PHONY: bench-peers
bench-peers: bench-build ## the same beside NATS JetStream, RabbitMQ, River and Asynq too
	$(BIN)/bench -peers $(BENCH)

STEADY := $(BIN)/bench -run 60s -warmup 3s -rounds 3 -shards 16

.PHONY: bench-steady
bench-steady: bench-build ## webhooks beside JetStream and RabbitMQ in runs of 60 s; half an hour
	$(STEADY) -out $(BIN)/bench-steady/small -parts deliver -only sealane-rest,sealane,rabbitmq-8,sealane-3,nats-r3-1 $(BENCH)
	$(STEADY) -out $(BIN)/bench-steady/lifelike -parts lifelike -only sealane,rabbitmq-8,sealane-3,nats-r3-1 $(BENCH)
	$(BIN)/bench -from $(BIN)/bench-steady/small,$(BIN)/bench-steady/lifelike

STREAM_SYSTEMS := group-sealane,group-redis,group-sealane-3,group-nats-r3-1,group-nats-r3-1-dedup

.PHONY: bench-streams
bench-streams: bench-build ## only consumer groups beside JetStream and Redis Streams, in runs of 30 s
	@test/support/programs/install redis-server
	PATH=$(CURDIR)/$(BIN)/programs:$$PATH $(BIN)/bench -parts streams -streams consume,handler -run 30s -rounds 3 -shards 16 -only $(STREAM_SYSTEMS) $(BENCH)

# The tests' binary of a release has other flags than bench-build's, which would count against it.
.PHONY: bench-build-release
bench-build-release: bench-build
	$(ROOMY) $(GO) build -C "$$(test/compat/release source "$$(test/compat/release names | tail -n 1)")" $(QUICK_FLAGS) \
	  -buildvcs=false -ldflags=-w -o $(CURDIR)/$(BIN)/sealane-release ./cmd/sealane

BESIDE_RELEASE := $(BIN)/bench -release $(BIN)/sealane-release -run 10s -warmup 2s -shards 16
THREE_NODES := sealane-3,release-3,nats-r3-1

# The part latency runs half as many rounds as -rounds says.
.PHONY: bench-release
bench-release: bench-build-release ## light and full loads beside the newest release and JetStream, three rounds of 10 s; 15 minutes
	$(BESIDE_RELEASE) -out $(BIN)/bench-release/light -rounds 3 -parts light,light-events -only $(THREE_NODES) $(BENCH)
	$(BESIDE_RELEASE) -out $(BIN)/bench-release/latency -rounds 6 -parts latency -only $(THREE_NODES) $(BENCH)
	$(BESIDE_RELEASE) -out $(BIN)/bench-release/full -rounds 3 -parts deliver \
		-only sealane-rest,release-rest,sealane-3-rest,release-3-rest,$(THREE_NODES) $(BENCH)
	$(BIN)/bench -from $(BIN)/bench-release/light,$(BIN)/bench-release/latency,$(BIN)/bench-release/full

DISTANCE := $(BESIDE_RELEASE) -run 4s -warmup 1s -rounds 3

.PHONY: bench-distance
bench-distance: bench-build-release ## three nodes far apart and with slow syncs, beside JetStream and the newest release; 5 minutes
	$(DISTANCE) -out $(BIN)/bench-distance/latency -parts zones-one,zones-many,regions -only sealane-3,nats-r3-1 $(BENCH)
	$(DISTANCE) -out $(BIN)/bench-distance/rates -parts zones-key,zones-busy,zones-retry -only $(THREE_NODES) $(BENCH)
	$(BIN)/bench -from $(BIN)/bench-distance/latency,$(BIN)/bench-distance/rates -out $(BIN)/bench-results

COMPARED := $(BIN)/bench-compare
COMPARE := $(BIN)/bench -warmup 1s -rounds 3 -shards 16
WEBHOOK_SYSTEMS := sealane,rabbitmq-8,sealane-3,nats-r3-1

.PHONY: bench-compare
bench-compare: bench-build ## the manual's comparisons with other systems on loopback, in short runs; 20 minutes
	$(COMPARE) -out $(COMPARED)/small -run 15s -parts deliver -only sealane-rest,$(WEBHOOK_SYSTEMS) $(BENCH)
	$(COMPARE) -out $(COMPARED)/lifelike -run 10s -parts lifelike -only $(WEBHOOK_SYSTEMS) $(BENCH)
	$(COMPARE) -out $(COMPARED)/light -run 4s -parts light -only sealane-3,nats-r3-1 $(BENCH)
	$(COMPARE) -out $(COMPARED)/latency -run 6s -parts latency:3 -only sealane,rabbitmq-1,sealane-3,nats-r3-1 $(BENCH)
	$(COMPARE) -out $(COMPARED)/groups -run 5s -parts streams -streams consume -only $(STREAM_SYSTEMS) $(BENCH)
	$(BIN)/bench -out $(BIN)/bench-results \
		-from $(COMPARED)/small,$(COMPARED)/lifelike,$(COMPARED)/light,$(COMPARED)/latency,$(COMPARED)/groups

.PHONY: bench-customers
bench-customers: ## what 100,000 customers with two endpoints each cost while most do nothing, and a month's usage; an hour
	$(GO) test ./test/resources -timeout 2h -run '^$$' -bench Customers -benchtime 1x -v $(BENCH)

.PHONY: bench-pause
bench-pause: ## pause three nodes with 10,000 customers, withdraw an event from all, and resume; 5 minutes
	$(GO) test ./test/resources -timeout 1h -run '^$$' -bench Pause -benchtime 1x -v $(BENCH)

# BENCH=-of-release measures the newest release instead. Both binaries are built with the flags of SHARED_BUILD.
.PHONY: bench-history
bench-history: ## what each procedure costs with MESSAGES=100000 kept, in bin/history; STEPS='join|backup' runs only those
	@test/support/programs/install chromium
	$(GO) test ./test/history -vet=off -timeout 0 -run '^$$' -bench 'History/^($(or $(STEPS),.*))$$' -benchtime 1x -v \
	  -messages $(or $(MESSAGES),100000) -release "$$(test/compat/release binary "$$(test/compat/release names | tail -n 1)")" $(BENCH)

.PHONY: bench-install
bench-install: ## install the servers of bench-peers from Debian's packages, without starting them
	test/bench/install

.PHONY: bench-guard
bench-guard: $(TOOLS)/benchstat ## has a message become dearer? allocations, log entries, syncs and bytes beside the committed baseline
	test/bench/guard $(TOOLS)/benchstat

.PHONY: bench-baseline
bench-baseline: ## record what a message costs now
	test/bench/guard none record

$(TOOLS)/benchstat:
	$(ROOMY) GOBIN=$(TOOLS) $(GO) install golang.org/x/perf/cmd/benchstat@$(BENCHSTAT_VERSION)

.PHONY: verify-bench
verify-bench: $(TOOLS)/staticcheck ## vet, lint and test the benchmark, which is a module of its own
	cd test/bench && export $(ROOMY) GOFLAGS="$${GOFLAGS:-} -mod=mod" && $(GO) vet ./... && $(TOOLS)/staticcheck ./... && $(GO) test -vet=off ./...
