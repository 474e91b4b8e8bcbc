# make demo           install into .venv and run one scenario from start to end; the last line says where the report is
# make test           install; lint, types, and all quick tests
# make check          lint, types, and the tests that concern the files you changed; or name some: make check FILE=priomon_core/node.py
# make verify         what takes minutes: theory, reference figures, long searches for bugs, clusters of real agents
# make test-plain     the tests of the core as plain Python, and compiled with checks of every access to memory
# make test-browser   the pages in a real browser; needs Debian's chromium and chromium-driver, or the like
# make test-containers   docker-compose.yml, brought up; needs a Docker engine and port 4000
# make packages       a wheel, a source distribution and Debian packages in dist/
# make test-packages   install them as users do
# make lint           lint and types only
# make compile        compile the core and the simulator again, after a change of their source; until then they run as plain Python
# make clean          remove what make made
#
# PYTHON=/path/to/python chooses another interpreter (3.11 to 3.14).

PYTHON ?= $(shell for p in python3.11 python3.12 python3.13 python3.14 python3; do \
	$$p -c 'import ensurepip, sys, venv; sys.exit(not (3, 11) <= sys.version_info < (3, 15))' 2>/dev/null && echo $$p && break; done)
BIN := .venv/bin
PIP = $(BIN)/python -m pip install --quiet --disable-pip-version-check --constraint constraints.txt
UV = $(BIN)/uv pip install --quiet --python $(BIN)/python --constraint constraints.txt
PYTEST = $(BIN)/python -m pytest --quiet
ON_ALL_CORES = --numprocesses logical --dist worksteal
TYPED := $(shell find priomon_* -name '*.pxd')

# uv trusts the authorities that the machine trusts, as pip does.
export UV_SYSTEM_CERTS = true

.DELETE_ON_ERROR:
.PHONY: help demo test check verify test-plain test-browser test-containers packages test-packages lint compile clean

help:
	@sed -n 's/^# \{0,1\}//p; /^$$/q' Makefile

demo: .venv/demo.stamp
	$(BIN)/python -m priomon_sim scenarios/loss20.yaml

test: lint compile
	$(PYTEST) $(ON_ALL_CORES)

verify: compile
	$(PYTEST) $(ON_ALL_CORES) -m verify

check: lint compile
	$(PYTEST) $(ON_ALL_CORES) $$($(BIN)/python -m tests.concerning $(FILE))

# Plain Python notices an index out of range, and gcc's address sanitizer notices what compiled code reads or writes beyond its memory.
CHECKED := .venv/checked
test-plain: .venv/test.stamp
	PRIOMON_PURE=1 $(PYTEST) $(ON_ALL_CORES) tests/core
	rm -rf $(CHECKED)
	git checkout-index --all --prefix=$(CHECKED)/
	cd $(CHECKED) && CFLAGS=-fsanitize=address LDFLAGS=-fsanitize=address PRIOMON_COMPILE=1 \
		../../$(BIN)/python setup.py --quiet build_ext --inplace
	cd $(CHECKED) && LD_PRELOAD=$$(gcc -print-file-name=libasan.so) ASAN_OPTIONS=detect_leaks=0 PYTHONMALLOC=malloc PYTHONPATH=. \
		../../$(PYTEST) $(ON_ALL_CORES) tests/core/test_update_log.py tests/core/test_pushing.py tests/core/test_table.py

test-browser test-containers: test-%: compile
	$(PYTEST) -m $*

packages: .venv/bin/python
	rm -rf dist
	$(PIP) uv
	$(BIN)/uv build --quiet --python $(BIN)/python --out-dir dist
	PATH=$(CURDIR)/$(BIN):$$PATH deploy/debian/build dist/*.whl

test-packages: packages .venv/test.stamp
	$(PYTEST) -m packages

lint: .venv/test.stamp
	$(BIN)/ruff check --quiet .
	$(BIN)/ruff format --quiet --check .
	$(BIN)/mypy

compile: .venv/compiled.stamp

.venv/compiled.stamp: setup.py priomon_sim/compiling.py $(TYPED) $(TYPED:.pxd=.py) | .venv/test.stamp
	@for built in $$(find priomon_* -name '*.so'); do test -e "$${built%%.*}.pxd" || rm "$$built"; done  # of modules that are gone
	PRIOMON_COMPILE=1 $(BIN)/python setup.py --quiet build_ext --inplace
	@touch $@

# uv takes a sixth of pip's time. It does not read pip's settings, so pip does it where only these lead to the packages.
define install
	$(PIP) uv
	export PRIOMON_COMPILE=1; $(UV) --editable '.[$(1)]' || $(PIP) --editable '.[$(1)]'
endef

# A stamp remembers that its extras are installed; a change of what they need makes it stale.
.venv/demo.stamp: .venv/bin/python setup.cfg pyproject.toml constraints.txt
	$(call install,sim)
	@touch $@

.venv/test.stamp: .venv/bin/python setup.cfg pyproject.toml constraints.txt
	$(call install,test)
	@touch $@ .venv/demo.stamp .venv/compiled.stamp

.venv/bin/python:
	@test -n "$(PYTHON)" || { \
	echo "PrioMon needs Python 3.11 to 3.14 with its venv module (Debian, Ubuntu: apt install python3-venv)."; \
	echo "None was found; name one with: make $(MAKECMDGOALS) PYTHON=/path/to/python"; exit 1; } >&2
	$(PYTHON) -m venv .venv

clean:
	rm -rf .venv build dist *.egg-info .mypy_cache .pytest_cache .ruff_cache .import_linter_cache .hypothesis
	find priomon_* -name '*.so' -delete
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
