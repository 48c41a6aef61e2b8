# Runs weekly, and as part of a release.
name: Full tier

on:
  workflow_call:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # All shards get one first seed, which a rerun of failed jobs keeps.
  seed:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      first: ${{ steps.draw.outputs.first }}
    steps:
      - id: draw
        run: echo "first=$(shuf -i 1-999999999 -n 1)" | tee -a "$GITHUB_OUTPUT"

  shard:
    needs: seed
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    # Privileged, because tests mount small file systems and create network namespaces.
    container:
      image: node:20-bookworm
      options: --init --shm-size 1g --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: npm run test:full -- --shard ${{ matrix.shard }}/${{ strategy.job-total }}
        timeout-minutes: 300
        env:
          TEST_SEED: ${{ needs.seed.outputs.first }}
