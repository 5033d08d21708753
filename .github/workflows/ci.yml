# This workflow has been checked with actionlint, but it has never run on GitHub.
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
  TIERS: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'full nightly' || 'ci' }}

jobs:
  # scripts/stages/jobs.ts derives the jobs from the table of stages.
  plan:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - id: list
        run: |
          node --input-type=module >> "$GITHUB_OUTPUT" <<'END'
          import { jobsOf } from './scripts/stages/jobs.ts'
          console.log(`jobs=${JSON.stringify(process.env.TIERS.split(' ').flatMap(jobsOf))}`)
          END

  stages:
    name: ${{ matrix.tier }} ${{ matrix.name }}
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.plan.outputs.jobs) }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 60 || 360 }}
    # .ci/install needs root and Debian's packages.
    container:
      image: node:26-bookworm
      options: --init --shm-size 2g ${{ matrix.isPrivileged && '--privileged' || '' }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Let git read the checkout
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install ${{ matrix.groups }}
        run: xargs .ci/install <<< "$PACKAGE_GROUPS"
        env:
          PACKAGE_GROUPS: ${{ matrix.groups }}
      - name: Run the stages
        run: xargs npm run "test:$TIER" -- <<< "$STAGES"
        env:
          TIER: ${{ matrix.tier }}
          STAGES: ${{ matrix.stages }}
          TABKEEPER_CHROMIUM: npm
      - name: Report the costs that exceed their estimates
        if: ${{ !cancelled() && matrix.tier == 'nightly' && matrix.name == 'unit' }}
        run: sed -n 's/^COST /- /p' out/unit.log >> "$GITHUB_STEP_SUMMARY"
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.tier }}-${{ matrix.name }}
          path: out/**/*.log

  # Each of these runners has Chrome, so `npm test` needs only npm's packages.
  npm-test:
    name: npm test (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm ci
      - run: npm test
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.os }}
          path: out/**/*.log
