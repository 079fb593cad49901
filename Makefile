# Entry points for common tasks. CMake does the build; see CMakePresets.json.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
.PHONY: help build test demo docs lint asan tsan neon image test-kubernetes bench format clean

export JOBS ?= $(shell nproc)
# The Python tests spend much of their time waiting for servers, so more of them than cores can run.
TEST_JOBS ?= $(shell echo $$((2 * $(JOBS))))
# Container images often set this. Each Python process of the tests would then spend seconds on
# compiling its libraries again.
unexport PYTHONDONTWRITEBYTECODE
VENV := build/venv
BASE_PYTHON := python$(file < .python-version)
IMAGE ?= localhost/vectron:$(shell sed -n 's/^appVersion: //p' deploy/helm/vectron/Chart.yaml)

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9 -]+:.*## / {for (i = 1; i <= split($$1, names, " "); i++) \
	  printf "  make %-16s %s\n", names[i], $$2}' $(MAKEFILE_LIST)

build: ## build the release binary, build/release/vectron
	@scripts/install-deps build
	@scripts/build release vectron

.PHONY: build-optimized test-optimized
OPTIMIZED := build/release/vectron-optimized

build-optimized: ## build the binary that is released, with an optimized RocksDB: build/release/vectron-optimized
	@scripts/install-deps build optimized
	@scripts/build release vectron_optimized

test-optimized: build build-optimized ## run the Python tests on that binary, and let both builds read each other's files
	@scripts/install-deps test
	@scripts/build release
	@scripts/test-environment $(VENV)
	@VECTRON_BINARY=$(CURDIR)/$(OPTIMIZED) VECTRON_OTHER_BINARY=$(CURDIR)/build/release/vectron \
	  $(VENV)/bin/python -m pytest -q tests/upgrade/other_build.py
	@VECTRON_BINARY=$(CURDIR)/$(OPTIMIZED) $(VENV)/bin/python -m pytest -q -n $(TEST_JOBS) $(PYTEST_ARGS)

test: ## install dependencies, build and run the tests; PYTEST_ARGS=<flags> for pytest
	@scripts/install-deps build test
	@scripts/build release
	@scripts/test-environment $(VENV)
	@ctest --preset release -j $(JOBS) --progress
	@VECTRON_BINARY=$(CURDIR)/build/release/vectron $(VENV)/bin/python -m pytest -q -n $(TEST_JOBS) $(PYTEST_ARGS)

demo: ## run the end-to-end demo; DATA=<directory> selects a TEXMEX data set
	@scripts/install-deps build demo
	@scripts/build release vectron vectron-bench
	@scripts/demo $(if $(DATA),--data "$(DATA)")

docs: $(if $(VECTRON_BINARY),,build) ## build the documentation site into build/docs
	@scripts/install-deps example
	@scripts/test-environment $(VENV)
	@PYTHONPATH=python $(VENV)/bin/python -m mkdocs build

image: $(if $(VECTRON_BINARY),,build-optimized) ## build the container image build/vectron-image.tar; VECTRON_BINARY=<file> skips the compile
	@scripts/install-deps image
	@deploy/build-image "$(or $(VECTRON_BINARY),$(OPTIMIZED))" build/vectron-image.tar "$(IMAGE)"

.PHONY: wheel test-wheel
CHROOT ?= build/debian-14

wheel: $(if $(VECTRON_BINARY),,build-optimized) ## build the wheels and the tarball into build/dist; VECTRON_BINARY=<file> skips the compile
	@scripts/install-deps example
	@deploy/build-wheel "$(or $(VECTRON_BINARY),$(OPTIMIZED))" build/dist

test-wheel: ## test the output of `make wheel` on a bare Debian 14 (needs root); CHROOT=<directory> to keep it elsewhere
	@scripts/install-deps chroot
	@scripts/test-wheel build/dist "$(CHROOT)"

test-kubernetes: ## test the Helm chart under load; CONTEXT=<name> IMAGE=<name:tag> for your own cluster
	@$(if $(CONTEXT),,scripts/local-kubernetes check && $(MAKE) --no-print-directory image)
	@scripts/install-deps example
	@scripts/test-environment $(VENV)
	@VECTRON_KUBE_CONTEXT="$(CONTEXT)" VECTRON_IMAGE="$(IMAGE)" PYTHON=$(VENV)/bin/python scripts/test-kubernetes

.PHONY: test-security
test-security: $(if $(VECTRON_BINARY),,build) ## scan a server with testssl.sh and Schemathesis
	@scripts/install-deps security
	@scripts/test-environment $(VENV)
	@$(BASE_PYTHON) -m venv build/schemathesis
	@build/schemathesis/bin/pip install --quiet schemathesis==4.32.5
	@SCHEMATHESIS=$(CURDIR)/build/schemathesis/bin/schemathesis $(VENV)/bin/python -m pytest tests/security/scan.py

.PHONY: test-s3
MINIO ?= build/minio/bin/minio

build/minio/bin/minio:
	@micromamba create --yes --quiet --prefix $(CURDIR)/build/minio --channel conda-forge minio-server

test-s3: $(if $(VECTRON_BINARY),,build) $(MINIO) ## test backups against MinIO, installed with micromamba unless MINIO=<file>
	@scripts/install-deps example
	@scripts/test-environment $(VENV)
	@VECTRON_MINIO=$(abspath $(MINIO)) $(VENV)/bin/python -m pytest tests/backup/test_s3.py tests/backup/test_aws_credentials.py tests/security/test_drill.py

.PHONY: test-disk-faults
test-disk-faults: $(if $(VECTRON_BINARY),,build) ## damage every kind of file in every way, on a leader, a follower and a single node
	@scripts/install-deps test
	@scripts/test-environment $(VENV)
	@VECTRON_DISK_FAULTS=all $(VENV)/bin/python -m pytest -q -n 6 --dist load tests/cluster/test_disk_faults.py

.PHONY: test-upgrade
test-upgrade: $(if $(VECTRON_BINARY),,build) ## upgrade a cluster from the previous release, which it builds; OLD=<file> uses that binary
	@scripts/install-deps build test
	@scripts/test-environment $(VENV)
	@$(if $(OLD),,scripts/build-previous-release)
	@VECTRON_OLD_BINARY="$(or $(OLD),build/previous/vectron)" $(VENV)/bin/python -m pytest -q tests/upgrade/test_rolling_upgrade.py

.PHONY: test-clients
test-clients: $(if $(VECTRON_BINARY),,build) ## test Qdrant's Go and Java clients; needs Go 1.27, Java 25 and Maven 3.10
	@scripts/install-deps example
	@scripts/test-environment $(VENV)
	@$(VENV)/bin/python -m pytest tests/clients/compiled

.PHONY: check-costs
check-costs: $(if $(VECTRON_BINARY),,build) ## check the instructions, allocations and system calls of requests against their budgets
	@scripts/install-deps costs
	@scripts/test-environment $(VENV)
	@VECTRON_BINARY=$(or $(VECTRON_BINARY),build/release/vectron) $(VENV)/bin/python -m pytest -q -s tests/costs $(PYTEST_ARGS)

lint: ## check C++ formatting, run clang-tidy and thread-safety analysis, and compile the benchmarks
	@scripts/install-deps build lint
	@scripts/check-format
	@scripts/lint-clang
	@scripts/build release benchmarks

asan tsan: ## run the unit tests under a sanitizer
	@scripts/install-deps build demo
	@scripts/build $@
	@ctest --preset $@ -j $(JOBS) --progress

.PHONY: fuzz check-release
fuzz: ## run each libFuzzer target under AddressSanitizer; MINUTES=1 for each, TARGETS=<names>
	@scripts/install-deps build lint
	@scripts/fuzz $(or $(MINUTES),1) $(TARGETS)

check-release: ## run every check that `make test` does not (needs root, takes hours, resumes); STEPS=<names>
	@scripts/install-deps example
	@scripts/run-tool check_release $(STEPS)

.PHONY: chaos
chaos: ## inject every fault into a cluster and check linearizability (needs root); MINUTES=<n> SEED=<n> NODES=3
	@scripts/install-deps build test
	@scripts/build release vectron check_history
	@scripts/test-environment $(VENV)
	@PYTHONPATH=python $(VENV)/bin/python tests/cluster/chaos.py $(if $(SEED),--seed $(SEED)) \
		$(if $(MINUTES),--minutes $(MINUTES)) $(if $(NODES),--nodes $(NODES))

.PHONY: elasticity
elasticity: ## grow a cluster to seven nodes and shrink it to three under load; plots build/elasticity.png
	@scripts/install-deps build test
	@scripts/build release vectron check_history
	@scripts/test-environment $(VENV)
	@PYTHONPATH=python $(VENV)/bin/python tests/cluster/elasticity.py

.PHONY: simulate planted-bugs
SIMULATOR = PYTHONPATH=tests:tests/cluster $(VENV)/bin/python -m simulation

simulate: ## run clusters on virtual time under seeded faults; SEEDS=<n> or SEEDS=<first>-<last>
	@scripts/install-deps build test
	@scripts/build release vectron check_history simulated_os
	@scripts/test-environment $(VENV)
	@$(SIMULATOR) $(or $(SEEDS),1-20) --jobs $(JOBS)

planted-bugs: ## check that the simulator catches bugs planted in a copy of the source; BUGS=<names> SEEDS=<range>
	@scripts/install-deps build test
	@scripts/test-environment $(VENV)
	@$(SIMULATOR).planted_bugs $(BUGS) $(if $(SEEDS),--seeds $(SEEDS)) --jobs $(JOBS)

neon: ## test the ARM64 distance kernels under an emulator
	@scripts/install-deps neon
	@scripts/check-neon

bench: ## run the single-node benchmark on the TEXMEX data set in DATA=<directory>
	@$(MAKE) --no-print-directory build
	@scripts/build release vectron-bench
	@bench/run standalone "$(DATA)" $(ARGS)

.PHONY: bench-change
bench-change: build ## compare this build with the binary OLD=<file>, on the texts in DATA=<directory>
	@bench/run replication "$(DATA)" --binary "$(OLD)" --binary build/release/vectron \
	  --layouts 1x1 --ef 128 --rounds 8 $(ARGS)

.PHONY: compare compare-sift compare-passages compare-publish
COMMA = ,
COMPARE_TOOLS ?= build/compare-tools
COMPARE_RUN = "$(COMPARE_TOOLS)/venv/bin/python" bench/run

compare: $(if $(VECTRON),,build-optimized) ## compare with Milvus, Weaviate and Qdrant; see docs/comparison.md
	@scripts/install-deps build compare
	@scripts/build release vectron-bench
	@scripts/compare-environment "$(COMPARE_TOOLS)"
	@$(COMPARE_RUN) compare --tools "$(COMPARE_TOOLS)" $(if $(DATA),--data "$(DATA)") \
	  $(if $(filter 1,$(FULL)),--profile full) $(if $(filter 1,$(RELEASE)),--profile release) \
	  $(if $(filter 1,$(RESUME)),--resume) --binary "vectron=$(or $(VECTRON),$(OPTIMIZED))" \
	  $(if $(WEAVIATE),--binary "weaviate=$(WEAVIATE)") $(if $(QDRANT),--binary "qdrant=$(QDRANT)") \
	  $(if $(PEER),--systems=vectron$(COMMA)$(PEER)) $(if $(PARTS),--parts=$(PARTS)) $(ARGS)

SIFT_URL ?= ftp://ftp.irisa.fr/local/texmex/corpus/sift.tar.gz

build/sift:
	@scripts/install-deps compare
	@mkdir -p $@.partial
	@curl --fail --location "$(SIFT_URL)" | tar -xz --strip-components=1 -C $@.partial
	@mv $@.partial $@

compare-sift: build/sift ## download SIFT-1M, and run the comparison of the README on it
	@$(MAKE) --no-print-directory compare DATA=build/sift RELEASE=1

compare-passages: $(if $(VECTRON),,build-optimized) ## compare on wide embeddings with text and filters; see docs/comparison.md
	@scripts/install-deps compare
	@scripts/compare-environment "$(COMPARE_TOOLS)"
	@$(COMPARE_RUN) kernel_chunks "$(or $(DATA),build/kernel-chunks)" --rows $(or $(ROWS),300000) \
	  --phases load,search,restart,limit --memory-limits 25% --recall 0.95 --attempts 3 \
	  --lancedb --milvus "$(COMPARE_TOOLS)" \
	  --binary "$(or $(VECTRON),$(OPTIMIZED))" $(if $(WEAVIATE),--weaviate "$(WEAVIATE)") \
	  $(if $(QDRANT),--qdrant "$(QDRANT)") $(ARGS)

compare-publish: ## copy the complete runs of RELEASE=1, or RESULTS=<files>, or PASSAGES=<file>, into the docs
	@scripts/compare-environment "$(COMPARE_TOOLS)"
	@$(COMPARE_RUN) compare_publish $(RESULTS) $(if $(PASSAGES),--passages $(PASSAGES))

.PHONY: vectordbbench
vectordbbench: $(if $(VECTRON),,build-optimized) ## run VectorDBBench on the TEXMEX data set in DATA=<directory>
	@scripts/install-deps example
	@$(BASE_PYTHON) -m venv build/vectordbbench
	@build/vectordbbench/bin/pip install --quiet 'vectordb-bench[qdrant]==2.0.0'
	@build/vectordbbench/bin/python bench/run vectordbbench "$(DATA)" \
	  --binary "$(or $(VECTRON),$(OPTIMIZED))" $(ARGS)

format: ## format the C++ sources with clang-format and the Python sources with ruff
	@git ls-files '*.cc' '*.h' | xargs clang-format-22 -i
	@scripts/test-environment $(VENV)
	@$(VENV)/bin/ruff format --quiet

clean: ## remove build/
	@rm -rf build
