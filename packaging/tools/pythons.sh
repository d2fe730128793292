#!/bin/sh
# Runs the tests that need no lab with each Python found here: on the PATH, among pyenv's, and that of
# the next Debian, unpacked into .tools. Says at last which were run.
#
#   pythons.sh [PYTEST ARGUMENTS]
set -eu

root=$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)
pip=$root/.venv/bin/python
lock=$root/packaging/requirements/dev.txt
pip_version=26.3.1
next_release=forky
next_python=3.14
unpacked=$root/.tools/python-$next_release
labs='integration or faults or guest or long'

say() { printf '%s\n' "pythons: $*" >&2; }
give_up() {
  say "no Python $next_python of $next_release: $1"
  exit 0
}

# With its own C library, since this machine's may be too old for it.
unpack_next() (
  program=$unpacked/usr/bin/python$next_python
  [ ! -x "$program" ] || exit 0
  . "$root/packaging/tools/other_release.sh"
  say "unpacking Python $next_python of $next_release into .tools"
  ask_release $next_release
  : >"$work/nothing-installed"
  apt install --yes --download-only --no-install-recommends \
    -o Dir::State::Status="$work/nothing-installed" "python$next_python" || give_up "$(reason)"
  "$pip" -m pip install -q --disable-pip-version-check --root-user-action=ignore \
    --target "$work/tools" patchelf >&2 || give_up "there is no patchelf"
  rm -rf "$unpacked"
  mkdir -p "$unpacked"
  for package in "$work"/cache/archives/*.deb; do dpkg -x "$package" "$unpacked"; done
  set -- "$unpacked"/usr/lib/*/ld-linux*.so.*
  "$work/tools/bin/patchelf" --set-interpreter "$1" --force-rpath --set-rpath "${1%/*}" "$program" &&
    "$program" -c 'import ssl' || { rm -rf "$unpacked"; give_up "it does not run here"; }
)

interpreter() { # VERSION
  for found in "python$1" "${PYENV_ROOT:-$HOME/.pyenv}"/versions/"$1".*/bin/python3 \
    "$unpacked/usr/bin/python$1"; do
    if "$found" -c 'import ssl, venv' 2>/dev/null; then
      "$found" -c 'import sys; print(sys.executable)'
      return
    fi
  done
}

prepare() { # VERSION INTERPRETER
  venv=$root/.tools/venv-$1
  made=$(cat "$root/pyproject.toml" "$lock" "$0" | sha256sum)
  [ "$(cat "$venv/made" 2>/dev/null)" != "$made" ] || return 0
  say "installing packages for $2"
  rm -rf "$venv"
  "$2" -m venv --without-pip "$venv"
  # Debian 12's pip does not run on Python 3.12, and not every interpreter has its own.
  "$pip" -m pip install -q --disable-pip-version-check --root-user-action=ignore --no-deps \
    --target "$venv/lib/python$1/site-packages" "pip==$pip_version" >&2
  "$venv/bin/python" -m pip install -q --disable-pip-version-check --root-user-action=ignore \
    --no-deps --require-hashes -r "$lock" >&2
  "$venv/bin/python" -m pip install -q --disable-pip-version-check --root-user-action=ignore \
    --no-deps --no-build-isolation -e "$root" >&2
  printf '%s' "$made" >"$venv/made"
}

unpack_next
failed='' run=''
for version in 3.11 3.12 3.13 3.14 3.15; do
  program=$(interpreter "$version")
  if [ -z "$program" ]; then
    say "no Python $version here"
    continue
  fi
  prepare "$version" "$program"
  say "Python $version: $program"
  "$root/.tools/venv-$version/bin/python" -m pytest -q -m "not ($labs)" -n 2 --dist loadgroup "$@" ||
    failed="$failed $version"
  run="$run $version"
done
say "were run:$run"
[ -z "$failed" ] || {
  say "failed:$failed"
  exit 1
}
