name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    # The whole run can exceed the six hours of a hosted runner. The host needs root, two cores and Debian 12.
    runs-on: [self-hosted, linux]
    timeout-minutes: 720
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-version: 2.9.0-0
      - run: make nightly

  advisories:
    runs-on: ubuntu-latest
    container:
      image: rust:1.95-bookworm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-version: 2.9.0-0
      - run: make advisories
