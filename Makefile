# make demo           install into .venv, simulate 20 and then 1,000 nodes, and print the paths of the reports
# make test           install, then run the linters and the quick tests
# make check          run the linters and the tests of the modified files, or of FILE=path
# make verify         run the slow tests and cases: theory, reference figures, fuzzing, clusters of real agents
# make scoreboard     say what got better and worse than in the last release; takes AGAINST=COMMIT, CASES=... and JOBS=1
# make mutants IN=priomon_core   plant faults, and show those that no test catches; see CONTRIBUTING.md
# make test-node      run the quick tests of the node while the monitor is hidden
# make test-plain     test the core as plain Python
# make test-journeys  follow the README and the tutorials; needs root, iproute2, nftables, curl, chromium and chromedriver
# make test-browser   test the web pages; needs chromium, chromedriver and npm
# make test-containers   test Compose, Swarm and container alerts; needs a Docker engine and port 4000
# make release-check  verify, test other compilers, Pythons and systems, and compare with the last release; see docs/development/releases.md
# make docs           build the documentation as a searchable site in build/site
# make outputs        update the outputs of the examples in the docs, or only in PAGES=...
# make figures        regenerate the published tables and pictures, or only PARTS=...; PARTS=--help lists them
# make packages       build a plain and a compiled wheel, a source distribution and Debian packages in dist/
# make test-packages   test that the packages install and run
# make test-lowest    test the agent with the oldest Python and libraries that it accepts
# make lint           run ruff and mypy
# make lint-macos     run mypy for macOS
# make lint-page      lint the web page's scripts and styles, and check their types; needs Node 26 or later
# make compile        compile the modules of the core and the simulator that have changed
# make clean          remove the environment and all build output
#
# PYTHON=/path/to/python chooses another interpreter (3.15 or later).

PYTHON ?= $(shell for p in python3.15 python3; do \
	$$p -c 'import ensurepip, sys, venv; sys.exit(sys.version_info < (3, 15))' 2>/dev/null && echo $$p && break; done)
BIN := .venv/bin
NODE_TOOLS := .venv/node
PIP = $(BIN)/python -m pip install --quiet --disable-pip-version-check --constraint constraints.txt
UV = $(BIN)/uv pip install --quiet --python $(BIN)/python --constraint constraints.txt
PYTEST = $(BIN)/python -m pytest --quiet
ON_ALL_CORES = --numprocesses logical --dist worksteal
CORES = $$($(BIN)/python -c 'from priomon_sim.host.resources import usable_cores; print(usable_cores())')
COMPILE = PRIOMON_PURE=1 $(BIN)/python -m priomon_sim compile
RELEASE_CHECKS := test-answers test-sanitizer test-clang test-debian test-newest test-without-linux test-kubernetes test-windows test-arm

# Make uv use the system's CA certificates, as pip does.
export UV_SYSTEM_CERTS = true
# The tests start thousands of processes, and each would compile all of its imports again.
unexport PYTHONDONTWRITEBYTECODE

.DELETE_ON_ERROR:
.PHONY: help demo test test-quick check verify verify-computing verify-waiting scoreboard mutants docs outputs figures packages lint lint-macos lint-page node-tools compile compiler clean
.PHONY: test-node test-plain test-journeys test-browser test-containers test-packages test-lowest release-check $(RELEASE_CHECKS)

help:
	@sed -n 's/^# \{0,1\}//p; /^$$/q' Makefile

# The small run shows a result at once. The large one compiles the simulator first.
demo: .venv/demo.stamp
	@PRIOMON_PURE=1 $(BIN)/python examples/demo.py
	@printf '\nNext: 1,000 nodes with 20%% packet loss.\n'
	@$(MAKE) --no-print-directory compiler
	$(BIN)/python -m priomon_sim scenarios/loss20.yaml

test: .venv/test.stamp
	@$(MAKE) --no-print-directory --keep-going --jobs 2 lint test-quick

# Where the simulator cannot be compiled, the tests run as plain Python.
test-quick: .venv/test.stamp compiler
	-$(COMPILE)
	$(PYTEST) $(ON_ALL_CORES) --quick

# These files wait for minutes on real agents, and hardly use a processor.
WAITING_TESTS := tests/node/test_metered.py tests/node/test_soak.py tests/monitor/test_mixed_releases.py \
	tests/monitor/alerts/test_rolling_upgrade.py tests/released/test_alerting.py tests/released/test_configured.py
VERIFY = $(PYTEST) --dist worksteal -m 'verify or thorough'
verify: verify-computing verify-waiting

# Some of these tests wait too, so there is one more worker than there are cores.
verify-computing: compile
	$(VERIFY) --numprocesses $$(($(CORES) + 1)) $(addprefix --ignore=,$(WAITING_TESTS))

verify-waiting: compile
	$(VERIFY) --numprocesses 4 $(WAITING_TESTS)

test-node: compile
	PYTHONPATH=$(CURDIR)/tests/support/without_monitor $(PYTEST) $(ON_ALL_CORES) --quick tests/node tests/lab/experiment

check: lint compile
	$(PYTEST) $(ON_ALL_CORES) $$($(BIN)/python -m tests.concerning $(FILE))

scoreboard: compile
	$(BIN)/python -m benchmarks.scoreboard $(addprefix --against=,$(AGAINST)) $(addprefix --jobs=,$(JOBS)) $(OPTIONS) $(CASES)

mutants: compile
	$(BIN)/python -m tests.mutants $(IN) $(OPTIONS)

# Plain Python notices an index that is out of range, and compiled code does not.
# In CI, this and lint-macos run beside real agents, which `nice` lets go first.
test-plain: .venv/test.stamp
	PRIOMON_PURE=1 nice $(PYTEST) $(ON_ALL_CORES) tests/core

test-journeys test-answers: test-%: compile
	$(PYTEST) $(ON_ALL_CORES) -m $*

test-browser: node-tools
test-browser test-containers: test-%: compile
	$(PYTEST) -m $*

# CI runs only the first cases of the slow tests of these four targets.
release-check: verify test-journeys test-browser test-packages $(RELEASE_CHECKS)

# Copies the staged files to .venv/TARGET, and compiles them there with the variables $(1).
define compile-copy
	rm -rf .venv/$@
	git checkout-index --all --prefix=.venv/$@/
	cd .venv/$@ && $(1) ../../$(BIN)/python -m priomon_sim compile
endef
SAME_TRACES := -m verify tests/sim/test_compiled.py

test-sanitizer: .venv/test.stamp
	$(call compile-copy,CC=gcc CFLAGS=-fsanitize=address LDFLAGS=-fsanitize=address)
	cd .venv/$@ && LD_PRELOAD=$$(gcc -print-file-name=libasan.so) ASAN_OPTIONS=detect_leaks=0 PYTHONMALLOC=malloc PYTHONPATH=. \
		../../$(PYTEST) $(ON_ALL_CORES) tests/core/state/test_update_log.py tests/core/tree/test_pushing.py tests/core/state/test_table.py

# Zig contains a current Clang, and is the fallback on machines without a compiler.
test-clang: .venv/test.stamp
	$(UV) ziglang
	$(call compile-copy,CC=no-such-compiler)
	cd .venv/$@ && PYTHONPATH=. ../../$(PYTEST) $(SAME_TRACES)

# This Python cannot compile from a path with a space, so it is installed outside the checkout.
test-newest:
	rm -rf .venv/$@
	git clone --quiet . .venv/$@
	prefix=$$(mktemp -d)/python && \
		micromamba create --yes --quiet --prefix "$$prefix" --channel conda-forge python && \
		"$$prefix/bin/python" --version && \
		$(MAKE) -C .venv/$@ demo test PYTHON="$$prefix/bin/python" && \
		rm -r "$$prefix"

test-kubernetes: .venv/test.stamp
	micromamba create --yes --quiet --prefix "$(CURDIR)/.venv/$@" --channel conda-forge kubernetes-server kubernetes-client etcd
	PATH="$(CURDIR)/.venv/$@/bin:$$PATH" $(PYTEST) -m kubernetes tests/deploy

# Runs the quick tests and the README's uses while the features that macOS lacks are hidden.
WITHOUT_LINUX = PYTHONPATH="$(CURDIR)/tests/support/without_linux"
test-without-linux: compile lint-macos
	$(WITHOUT_LINUX) $(PYTEST) $(ON_ALL_CORES) --quick
	$(WITHOUT_LINUX) $(PYTEST) -m journeys tests/journeys/test_readme.py

# The other systems are kept in this folder for the next run.
export EMULATED ?= $(CURDIR)/.venv/emulated
test-debian:
	tests/platforms/on-debian "$(EMULATED)/debian-13" trixie 'make demo && make test && $(PYTEST) $(SAME_TRACES)'

test-windows test-arm: test-%: compile
	PATH="$(CURDIR)/$(BIN):$$PATH" tests/platforms/prepare-$* "$(EMULATED)/$*"
	$(PYTEST) -m $* tests/platforms

docs: .venv/site.stamp
	$(BIN)/mkdocs build
	@echo "To read and search it at http://localhost:8000, run: $(BIN)/mkdocs serve"

outputs: compile
	$(BIN)/python -m tools.update_outputs $(PAGES)

figures: compile
	$(BIN)/python -m benchmarks.figures $(PARTS)

BUILD = $(BIN)/uv build --quiet --python $(BIN)/python --build-constraint constraints.txt --out-dir dist
packages: .venv/demo.stamp compiler
	rm -rf dist
	$(BUILD)
	PATH="$(CURDIR)/$(BIN):$$PATH" deploy/debian/build dist
	$(COMPILE)  # shows progress and errors, and the wheel reuses its modules
	PRIOMON_COMPILE=1 $(BUILD) --wheel dist/*.tar.gz

test-packages: packages .venv/test.stamp
	$(PYTEST) $(ON_ALL_CORES) -m packages

test-lowest: .venv/test.stamp
	$(BIN)/uv venv --quiet --clear --no-project --python 3.11 .venv/lowest
	$(BIN)/uv pip install --quiet --python .venv/lowest --constraint constraints.txt pytest hypothesis selenium truststore
	$(BIN)/uv pip install --quiet --python .venv/lowest --resolution lowest-direct --requirements deploy/agent/pyproject.toml
	nice $(BIN)/mypy --python-version 3.11 --cache-dir .mypy_cache/lowest priomon_core priomon_node priomon_monitor
	.venv/lowest/bin/python -m pytest --quiet tests/node/probes tests/node/network/test_seal.py \
		tests/monitor/heartbeats/test_status.py tests/node/web/test_access.py tests/monitor/status/test_middleware.py

lint: .venv/test.stamp
	$(BIN)/ruff check --quiet .
	$(BIN)/ruff format --quiet --check .
	$(BIN)/mypy

lint-macos: .venv/test.stamp
	nice $(BIN)/mypy --platform darwin --cache-dir .mypy_cache/darwin

# `make lint-page FIX=--write` also formats the files.
lint-page: node-tools
	$(NODE_TOOLS)/node_modules/.bin/biome check --error-on-warnings --config-path tools/page $(FIX) priomon_monitor/page/static \
		priomon_node/web/static priomon_lab/orchestrator/page/static
	$(NODE_TOOLS)/node_modules/.bin/tsc --project tools/page

node-tools: $(NODE_TOOLS)/installed.stamp

$(NODE_TOOLS)/installed.stamp: tools/page/package.json
	mkdir -p $(NODE_TOOLS)
	cp $< $(NODE_TOOLS)
	npm install --prefix $(NODE_TOOLS) --ignore-scripts --no-audit --no-fund --no-package-lock --loglevel error
	@touch $@

compile: .venv/test.stamp compiler
	$(COMPILE)

compiler: .venv/bin/python
	@for each in $(firstword $(CC)) gcc clang; do command -v $$each >/dev/null && exit; done; \
		echo "There is no C compiler, so ziglang is used."; $(PIP) ziglang

# uv is six times faster than pip, but ignores pip's configuration, so pip is the fallback.
install = $(UV) --editable '.[$(1)]' || $(PIP) --editable '.[$(1)]'
DEPENDENCIES := setup.cfg setup.py pyproject.toml constraints.txt

# A stamp file records that an extra is installed, until the dependencies change.
.venv/demo.stamp: $(DEPENDENCIES) | .venv/bin/uv
	$(call install,sim)
	@touch $@

.venv/test.stamp: $(DEPENDENCIES) | .venv/bin/uv
	$(call install,test)
	@touch $@ .venv/demo.stamp

# Building the site does not need PrioMon itself, so uv installs only the dependencies.
.venv/site.stamp: $(DEPENDENCIES) | .venv/bin/uv
	$(UV) --requirements pyproject.toml --extra site || $(PIP) --editable '.[site]'
	@touch $@

.venv/bin/uv: | .venv/bin/python
	$(PIP) uv

.venv/bin/python:
	@test -n "$(PYTHON)" || { \
	echo "PrioMon needs Python 3.15 or later with its venv module (for example: uv python install 3.15)."; \
	echo "None was found; name one with: make $(MAKECMDGOALS) PYTHON=/path/to/python"; exit 1; } >&2
	$(PYTHON) -m venv .venv

clean:
	rm -rf .venv build dist *.egg-info .mypy_cache .pytest_cache .ruff_cache .import_linter_cache .hypothesis
	find priomon_* -name '*.so' -delete
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
