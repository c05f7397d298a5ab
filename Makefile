# One-word verbs; `make help` lists those with `##`, under the headings `##@`. Everything runs from .venv, which `make setup` makes.

BIN := .venv/bin
PYTEST := $(BIN)/python -m pytest
COMPILE := $(BIN)/uv pip compile --universal --python-version 3.11 --generate-hashes --no-emit-index-url \
	--no-emit-find-links --custom-compile-command "make lock" --quiet
SIDE_BY_SIDE := -p tests.support.runs.sharing --durations=30 --durations-min=10
LONG := COVEY_E2E_LONG=1
LONG_RUN = exec $(BIN)/python -m tests.everything $(if $(MINUTES),--minutes="$$MINUTES") --file="$$FILE" --cause="$$CAUSE"
PROTOS := $(wildcard proto/*/v1/*.proto)
# pytest refuses a folder that is not there, and git keeps no empty ones.
tests = $(wildcard $(addprefix tests/,$(1)))

.NOTPARALLEL:
.DEFAULT_GOAL := help
.PHONY: help setup demo-setup demo test extended check bench campaign faults overload clients client-programs oldest deb hosts vm soak fuzz sim \
	apps month everything nightly proto docs site screenshots clean lock gates python fuzzer root

help:
	@awk -F ':.*## ' '/^##@ / {printf "%s%s:\n", gap, substr($$0, 5); gap = "\n"} \
		/^[a-z-]+:.*## / {printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Daily work

setup:  ## install what all tests need: system packages (as root) and .venv
	@deploy/setup.sh

demo: demo-setup  ## a cluster of five nodes on this machine, with services on it (as root)
	@$(BIN)/python -m devcluster.demo

check: python  ## gates, and the shape, unit, property and scenario tests; the others are only collected
	@tests/gates.sh tests/collect_and_run.sh -n 2 --dist worksteal -m "not root and not programs" $(call tests,shape unit properties scenarios)

test: root setup  ## check, and one case of each main feature, simulated or on real clusters (as root)
	@tests/gates.sh tests/collect_and_run.sh $(SIDE_BY_SIDE) -n 3 -m "not extended" $(call tests,shape unit properties scenarios sim e2e)

docs: python  ## regenerate the reference pages, and add to the list of what is public
	@$(BIN)/python docs/reference/generate.py
	@$(BIN)/python -m tests.compat.surface

clean:  ## remove this checkout's dev clusters and test leftovers; .venv stays
	@$$(test -x $(BIN)/python && echo $(BIN)/python || echo python3) -m devcluster.sweep
	@! test -x $(BIN)/pytest || $(BIN)/python -m tests.support.runs.leftovers
	@tests/vm/vm.sh down
	@tests/hosts/hosts.sh clean
	@rm -rf build dist .hypothesis .mypy_cache .ruff_cache .import_linter_cache .grimp_cache
	@find . -path ./.venv -prune -o -name __pycache__ -type d -print0 | xargs -0 rm -rf

##@ More tests

gates: python  ## the linters and type checkers alone
	@tests/gates.sh

extended: root setup  ## the other short tests of sim, integration and e2e; CI runs them after make test (as root)
	@$(PYTEST) $(SIDE_BY_SIDE) -n 4 -m extended $(call tests,sim integration e2e)

campaign: setup  ## the long fixed cases, and the longer forms of the short ones (as root)
	@$(LONG_RUN) campaign

overload: setup  ## managers with 1,000 stand-ins for agents, which fill the processors (as root)
	@$(LONG) $(PYTEST) -s -m overload tests/e2e

hosts: setup  ## the package on Debian 13 hosts with systemd, in namespaces: reboots, upgrades, late disks (as root)
	@$(PYTEST) --durations=10 $(call tests,hosts)

apps: setup  ## the sample applications under load, with images made from Debian's packages (as root)
	@$(LONG) $(PYTEST) -p tests.support.runs.failures_at_once -s --tb=short $(call tests,apps)

clients: setup client-programs  ## the real Traefik, docker, Ansible, Testcontainers and others against Covey (as root)
	@$(LONG) $(PYTEST) -p tests.support.runs.failures_at_once --durations=10 $(call tests,clients)

oldest:  ## the tests that need no root, on the oldest Python; COVEY_PYTHON=path names the interpreter
	@tests/oldest_python.sh -n 2 --dist worksteal -m "not root and not programs" $(call tests,shape unit properties scenarios sim integration)
	@test "$$(id -u)" != 0 || tests/oldest_python.sh tests/integration/runtime/test_stored_volumes.py

vm: setup  ## what only Debian's kernel can show, in a virtual machine (as root); resumes like make everything
	@$(LONG_RUN) vm

everything: setup client-programs  ## test, extended, campaign, hosts, apps, clients and oldest (as root, on an idle machine); resumes; MINUTES=n limits a call
	@$(LONG_RUN) everything

##@ Searches for faults

# Each profile with the divisor of its number of runs. Without a name, the seed chooses one of the base profiles.
SIM_PROFILES := :1 operator:10 files:5 standbys:10 copies:20 containers:50 releases:50 networks:50
sim: python  ## tens of thousands of simulated runs; COVEY_SIM_RUNS=n COVEY_SIM_FIRST=seed
	@failed=; for each in $(SIM_PROFILES); do \
		profile=$${each%:*}; runs=$$((($${COVEY_SIM_RUNS:-30000} - 1) / $${each#*:} + 1)); \
		$(BIN)/python -m tests.sim --many $$runs $${COVEY_SIM_FIRST:-1} $$profile || failed="$$failed $${profile:-base}"; \
	done; [ -z "$$failed" ] || { echo "these profiles have failed:$$failed" >&2; exit 1; }

faults: setup  ## faults at random on real clusters (as root); COVEY_FAULTS_PERCENT=n shortens them, COVEY_E2E_SEED=n repeats them
	@$(LONG) $(PYTEST) -s -m faults tests/e2e

fuzz: fuzzer  ## fuzz our parsers, ten minutes each and two more for their cost (as root); COVEY_FUZZ_SECONDS=n
	@$(PYTEST) -s --tb=short $(call tests,fuzz)

soak: setup  ## look for leaks: an hour of everyday work on a dev cluster (as root); COVEY_SOAK_MINUTES=n COVEY_E2E_SEED=n
	@$(LONG) $(PYTEST) -s --tb=short $(call tests,soak)

month: setup  ## the sample applications on three hosts: an upgrade, then random events (as root); COVEY_MONTH_MINUTES=n COVEY_E2E_SEED=n
	@$(LONG) $(PYTEST) -s --tb=short $(call tests,month)

nightly: setup client-programs fuzzer  ## faults, fuzz, soak, month, overload, 3,000 seeds of sim and the tests that download packages (as root)
	@$(LONG_RUN) nightly

##@ Build and generate

deb:  ## build the Debian package of hosts into dist/, for the release of this machine or FOR=debian12|debian13; ARCH=amd64|arm64
	@$(if $(FOR),deploy/deb/build-for.sh '$(FOR)',deploy/deb/build.sh)

proto: python  ## generate covey/v1 and gateway/v1 from proto/
	@$(BIN)/python -m grpc_tools.protoc -Iproto --python_out=. --pyi_out=. $(PROTOS)

lock: python  ## resolve the dependencies anew: requirements.lock, and the lock files of hosts, make fuzz and make site
	@$(COMPILE) pyproject.toml --group dev -o requirements.lock
	@$(COMPILE) pyproject.toml --extra acme --extra etcd --extra notify --extra otel --group build -o requirements-host.lock
	@$(COMPILE) --group fuzz -o requirements-fuzz.lock
	@$(COMPILE) --group site -o requirements-site.lock

site:  ## the manual as a web site, in build/site; a broken link fails it
	@deploy/site/build.sh

screenshots: setup  ## the pictures in docs/images (as root); TO=folder takes all pages of the dashboard instead
	@$(BIN)/python -m tests.support.monitoring.screenshots $(TO)

bench: setup  ## measure, and write performance.md and the README's figures (as root, on an idle machine); ONLY=files measures those
	@COVEY_BENCH_JSON=docs/reference/performance.json $(PYTEST) -s --tb=short --durations=0 --durations-min=5 $(or $(ONLY),tests/bench); \
		status=$$?; $(BIN)/python docs/reference/generate.py && exit $$status

##@ Install parts

demo-setup:  ## install only what the demo, `covey dev` and the tutorials need (as root)
	@deploy/install.sh --demo
	@deploy/setup.sh --host

client-programs: python  ## install the programs of make clients, and SeaweedFS, into build/, unless COVEY_CLIENTS names folders that have them
	@tests/clients/install.sh

python:
	@deploy/setup.sh --python

fuzzer: python
	@$(BIN)/python -m pip -qq --disable-pip-version-check --no-input install --no-deps --only-binary :all: --require-hashes -r requirements-fuzz.lock

root:
	@test "$$(id -u)" = 0 || { echo "make $(MAKECMDGOALS) needs root: it makes namespaces and containers. Without root: make check" >&2; exit 1; }
