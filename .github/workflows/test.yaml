# Runs .ci/run in the development container's image. This workflow passes actionlint, but has not run yet.
name: Test

on: [push, pull_request]

permissions:
  contents: read

concurrency:
  group: test-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Build the image
        run: docker build --tag martlet-dev .devcontainer
      # The tests create network namespaces and mount file systems.
      - name: Run the tests
        run: docker run --rm --init --privileged --volume "$PWD:/src/martlet" --workdir /src/martlet martlet-dev .ci/run
