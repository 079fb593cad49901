# The documentation site. `make docs` builds it into build/docs.
site_name: Vectron
site_description: A distributed vector database
site_dir: build/docs
use_directory_urls: false # The site can be opened from disk without a web server.
strict: true

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# Completes the REST, gRPC, CLI, configuration and metrics pages, and expands wildcards in `nav`.
hooks:
  - python/vectron_tools/docs/hooks.py

theme:
  name: material
  font: false
  features:
    - content.code.copy
    - content.tabs.link
    - navigation.indexes
    - navigation.tabs
    - search.highlight
    - toc.follow
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc:
      permalink: true
      toc_depth: 3
  - pymdownx.highlight
  - pymdownx.tabbed:
      alternate_style: true
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

# A wildcard adds, in alphabetical order, the matching pages that are not listed before it.
nav:
  - Home: index.md
  - Getting started: getting-started.md
  - Concepts:
      - concepts/data-model.md
      - concepts/architecture.md
      - concepts/consistency.md
      - concepts/indexing.md
      - concepts/*.md
  - Guides:
      - guides/python.md
      - guides/embedded.md
      - guides/writing-data.md
      - guides/managing-collections.md
      - guides/folders.md
      - guides/search.md
      - guides/import-export.md
      - guides/embedding.md
      - guides/filtering.md
      - guides/analysis.md
      - guides/full-text-search.md
      - guides/hybrid-search.md
      - guides/tuning-search.md
      - guides/quantization.md
      - guides/multitenancy.md
      - guides/access-control.md
      - guides/derived-vectors.md
      - guides/changing-models.md
      - guides/console.md
      - guides/*.md
  - Operations:
      - operations/deployment.md
      - operations/cluster.md

      - operations/scaling.md
      - operations/security.md
      - operations/api-keys.md
      - operations/backup.md
      - operations/standby.md
      - operations/monitoring.md
      - operations/capacity.md
      - operations/upgrades.md
      - operations/*.md
      - Runbooks:
          - operations/runbooks/index.md
          - operations/runbooks/*.md
  - Reference:
      - reference/rest-api.md
      - reference/grpc-api.md
      - reference/cli.md
      - reference/configuration.md
      - reference/metrics.md
      - reference/*.md
  - Comparison:
      - comparison.md
      - comparison-tables.md
  - Development:
      - development/*.md
      - Decision records:
          - adr/README.md
          - adr/*.md
