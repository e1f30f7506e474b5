name: CI

on:
  push:
    branches: [main, next]
  pull_request:
  # Runs `cargo xtask test --all`.
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    # On the virtual machine itself, not in a container: the tests create network namespaces, cgroups and containers.
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      # Docker's packages conflict with the distribution's containerd and runc, and its firewall policy drops forwarded packets.
      - name: Remove Docker
        run: |
          dpkg-query --show --showformat='${Package}\n' | { grep -E '^(docker|moby|containerd\.io)' || true; } |
            xargs --no-run-if-empty sudo apt-get purge --yes
          sudo iptables --policy FORWARD ACCEPT
          sudo ip6tables --policy FORWARD ACCEPT
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - name: Install micromamba, for the packaged kubectl and helm
        run: |
          "$CONDA/bin/conda" create --yes --quiet --prefix "$RUNNER_TEMP/micromamba" --override-channels --channel conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/
      - name: Run the checks as root
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo env "PATH=$PATH" "RUSTUP_HOME=$(rustup show home)" .ci/run ${{ github.event_name == 'schedule' && '--all' || '' }}
