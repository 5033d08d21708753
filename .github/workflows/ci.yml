name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  TIER: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'nightly' || 'ci' }}

jobs:
  plan:
    runs-on: ubuntu-latest
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: npm ci --ignore-scripts --no-audit --no-fund
      # The short simulations of CI share one job.
      - id: list
        shell: bash
        run: |
          stages=$(npm run --silent "test:$TIER" -- --list |
            jq -c 'if env.TIER == "ci" then map(sub("^sim-.*"; "sim")) | unique else . end')
          echo "stages=$stages" >> "$GITHUB_OUTPUT"

  test:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.plan.outputs.stages) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # .ci/install needs root, and the tests of devices create network namespaces.
    container:
      image: node:20-bookworm
      options: --init --shm-size 2g --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Let git read the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install
      - if: matrix.stage == 'package-node-24'
        uses: actions/setup-node@v4
        with:
          node-version: 24
      - if: matrix.stage == 'package-node-24'
        run: echo "TABKEEPER_NODE_24=$(dirname "$(command -v node)")" >> "$GITHUB_ENV"
      - run: npm run "test:$TIER" -- "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
          TABKEEPER_CHROMIUM: npm
      - name: Keep the logs of the stage
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.stage }}
          path: out/**/*.log
