name: Tests

on:
  push:
    branches: [main]
    tags: ['v*']
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  default:
    strategy:
      fail-fast: false
      matrix:
        compiler: [gcc, clang]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    uses: ./.github/workflows/tier.yml
    with:
      compiler: ${{ matrix.compiler }}
      runner: ${{ matrix.runner }}
      minutes: 60

  full:
    strategy:
      fail-fast: false
      matrix:
        compiler: [gcc, clang]
    uses: ./.github/workflows/tier.yml
    with:
      tier: full
      compiler: ${{ matrix.compiler }}
      minutes: 120

  newest:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    needs: full
    uses: ./.github/workflows/tier.yml
    with:
      tier: newest
      compiler: gcc
      minutes: 90

  # One job for each of the release_stages in tests/stages.sh. They start from the compiler cache that `full` has filled.
  release:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    needs: full
    strategy:
      fail-fast: false
      matrix:
        stage: [launcher, upgrades, torchrun, pytorch, faults, training, trainers, finetuning, unchanged, parallel,
                histories, platforms, searches, asan-units, asan-jobs, tsan, fuzz, compilers, aarch64, packages]
    uses: ./.github/workflows/tier.yml
    with:
      tier: release
      stage: ${{ matrix.stage }}
      compiler: gcc
      minutes: 120
