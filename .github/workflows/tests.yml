name: Tests

on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container:
      image: swift:6.3-bookworm
      # The tests expect orphaned processes to be reaped.
      options: --init
    steps:
      - uses: actions/checkout@v4
      - run: Tests/run
