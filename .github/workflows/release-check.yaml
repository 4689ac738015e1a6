# Runs `make release-check` in the development container's image. This workflow passes actionlint, but has not run yet.
# It leaves out two parts, which must be run elsewhere before a release: `kubernetes` needs cgroup v1, which hosted
# runners lack, and `later-etcd` needs a binary that no package registry has.
name: Release check

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release-check:
    runs-on: ubuntu-24.04
    # This exceeds the check's own limit, so that the logs are kept after a timeout too.
    timeout-minutes: 320
    steps:
      - uses: actions/checkout@v6
        with:
          # The previous release is built from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Build the image
        run: docker build --tag martlet-dev .devcontainer
      # New loop devices appear only in the runner's /dev, not in a container's copy of it.
      - name: Run the check
        timeout-minutes: 300
        run: >-
          docker run --rm --init --privileged --volume /dev:/dev --volume "$PWD:/src/martlet" --workdir /src/martlet
          martlet-dev make release-check WITHOUT="kubernetes later-etcd"
      - name: Keep the table and the logs
        if: always()
        uses: actions/upload-artifact@v7
        with:
          name: release-check
          include-hidden-files: true
          path: |
            .build-release/logs
            .build-release/table.md
