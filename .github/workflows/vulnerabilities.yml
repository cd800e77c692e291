name: vulnerabilities
on:
  schedule:
    - cron: '17 5 * * 1' # vulnerabilities are also found in code that has not changed
  workflow_dispatch:
  workflow_call: # by ci
permissions:
  contents: read
jobs:
  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/go
      - run: make vulnerabilities
