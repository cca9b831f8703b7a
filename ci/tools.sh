#!/usr/bin/env bash
# Checks that the tools for the gates of a commit are installed, and lists any that are missing.
#
#   ci/tools.sh [install]      `install` first installs what is missing: Debian packages system-wide, and the rest under target/ and ci/
#   ci/tools.sh install all    also installs what only `just ci-full` needs
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools
PATH=$PATH:$tools/bin:$tools/conda/bin:$tools/servers/usr/bin
scope=${2-}

has() { command -v "$1" >/dev/null; }

# Debian's Node.js is too old, so this script does not install one.
node --eval 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null ||
  { echo "Node.js 26 or later is missing; install it from nodejs.org, or with \`micromamba install -c conda-forge nodejs=26\`"; exit 1; }

# A package manager can wait forever for a stalled download. Its cache keeps what an attempt has fetched.
run() {
  for limit in 4m 4m 8m; do
    echo "ci/tools.sh: $*"
    timeout --verbose --foreground --kill-after 10 $limit "$@" >/dev/null && return
  done
  echo "ci/tools.sh: three attempts have failed; check the connection to the package registry"
  return 1
}

# The oldest and newest supported Python versions, excluding the system's.
other_pythons() {
  [ "$scope" = all ] || return 0
  sed -n 's/^\(OLDEST\|NEWEST\)_PYTHON = (\(.*\), \(.*\))$/\2.\3/p' python/src/cartwheel/_app.py |
    grep -vx "$("$tools/bin/python" -c 'import sys; print("%d.%d" % sys.version_info[:2])')"
}

missing_packages() {
  has python3 || echo python3-venv
  [ "$scope" = all ] || return 0
  has strace || echo strace
  has ip || echo iproute2
  [ -e /usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1 ] || echo faketime
  has chromium || has google-chrome || echo chromium fonts-dejavu-core
  for tool in curl jq openssl valgrind mmdebstrap lintian; do has $tool || echo $tool; done
  has dpkg-shlibdeps || echo dpkg-dev
  [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || echo debian-archive-keyring
  has systemd-nspawn || echo systemd-container
  has ssh-keygen || echo openssh-client
  has go || echo golang-go
  has javac || echo default-jdk-headless
}

# The system that ci/real/machines.py boots. It has no network, so it needs everything that the manual installs.
make_machine() {
  local packages=systemd-sysv,dbus,openssh-server,curl,rsync,procps,iproute2,man-db,python3,haproxy,nginx-light,prometheus
  packages+=,openssl,needrestart
  # It runs binaries that are built here, so its C library must not be older.
  local suite=bookworm
  dpkg --compare-versions "$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)" le 2.36 || suite=trixie
  ! grep -qsx "$suite $packages" "$tools/machine/recipe" || return 0

  rm -rf "$tools/machine.partial"
  timeout --verbose 20m mmdebstrap --quiet --variant=apt --include=$packages $suite "$tools/machine.partial"
  chroot "$tools/machine.partial" systemctl --quiet disable haproxy nginx prometheus apt-daily.timer apt-daily-upgrade.timer
  # Only ci/real/package.py wants needrestart to run.
  rm "$tools/machine.partial/etc/apt/apt.conf.d/99needrestart"
  echo "$suite $packages" >"$tools/machine.partial/recipe"
  rm -rf "$tools/machine"
  mv "$tools/machine.partial" "$tools/machine"
}

if [ "${1-}" = install ]; then
  read -r -d '' -a packages < <(missing_packages) || true
  if [ ${#packages[@]} != 0 ]; then
    run apt-get -qq update
    run apt-get -qq install -y --no-install-recommends --download-only "${packages[@]}"
    # dpkg must not be interrupted.
    apt-get -qq install -y --no-install-recommends "${packages[@]}" >/dev/null
  fi
  [ -x "$tools/bin/pip" ] || run python3 -m venv "$tools"
  run "$tools/bin/pip" install --quiet -c ci/constraints.txt maturin mypy ruff httptools time-machine pyyaml types-pyyaml -r python/requirements-test.txt
  for version in $(other_pythons); do
    [ -x "$tools/python$version/bin/pip" ] || run micromamba create -y -q -p "$tools/python$version" -c conda-forge "python=$version" pip
    run "$tools/python$version/bin/pip" install --quiet --root-user-action ignore -c ci/constraints.txt \
      httptools time-machine pytest pytest-timeout fastapi httpx gevent
  done
  run npm install --loglevel warn --no-audit --no-fund --no-update-notifier --fetch-timeout 60000 --no-save --prefix ci
  { has actionlint && has cargo-deny; } || run micromamba create -y -q -p "$tools/conda" -c conda-forge actionlint=1.7.12 cargo-deny=0.19.0
  if [ "$scope" = all ] && ! has promtool; then
    # Installing the package would start a server. Newer systems have a separate one for promtool.
    run apt-get -qq update
    mkdir -p "$tools/servers"
    (cd "$tools/servers" && run apt-get -qq download prometheus $(apt-cache pkgnames promtool))
    for package in "$tools"/servers/*.deb; do dpkg --extract "$package" "$tools/servers"; done
  fi
  if [ "$scope" = all ]; then
    has cargo-deb || run cargo install --quiet --debug --locked --version 3.8.0 --root "$tools" cargo-deb
    make_machine
  fi
fi

missing=$(
  missing_packages
  for tool in maturin mypy ruff pytest; do [ -x "$tools/bin/$tool" ] || echo $tool; done
  for tool in actionlint cargo-deny; do has $tool || echo $tool; done
  for version in $(other_pythons); do [ -x "$tools/python$version/bin/pytest" ] || echo "python$version"; done
  [ -x ci/node_modules/.bin/eslint ] || echo eslint
)
[ -z "$missing" ] || { echo "these tools are missing:" $missing; echo "\`ci/tools.sh install\` installs them"; exit 1; }
