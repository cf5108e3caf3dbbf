# Runs at a cluster as the ssh command of `gridnode sites connect` [CONNECT-3]. It describes the
# account, and then follows the commands of install.ts, one in each line of its input.
#
# Invariant: `current` changes in one rename, to a complete version that has run on this machine.
# shellcheck shell=sh

base=$HOME/.local/share/gridnode
versions=$base/connect-versions
managed=$base/current/cli/gridnode
link=$HOME/.local/bin/gridnode
site=${GRIDNODE_DIR:-$HOME/.gridnode}
# The variable may name the center's own site.
if [ -e "$site" ] && [ ! -w "$site" ]; then site=$HOME/.gridnode; fi
part=$base/part.$(uname -n).$$

say() {
  printf '\ngridnode-install/1 %s %s\n' "$1" "$(printf %s "${2:-}" | head -c 600 | tr '\n' ' ')"
}

# Prints the variables of a login as quoted words [CONNECT-4]. tcsh accepts -l only as its sole
# argument. The second attempt is for a startup file that reads the input.
login_variables() (
  directory=$(mktemp -d 2>/dev/null || mktemp -d /dev/shm/gridnode.XXXXXX) || exit
  trap 'rm -rf "$directory"' EXIT
  dump="/usr/bin/env -0 >'$directory/env'"
  {
    echo "$dump; exec /bin/true" | timeout -s KILL 60 "${SHELL:-/bin/sh}" -l
    [ -s "$directory/env" ] || timeout -s KILL 30 "${SHELL:-/bin/sh}" -l -c "$dump" </dev/null
  } >/dev/null 2>&1
  [ -s "$directory/env" ] || exit
  LC_ALL=C sed -znE "/^(PWD|HOME)=/d; /^[^=]+=/{s/'/'\\\\''/g;s/.*/'&' /p}" "$directory/env" | tr -d '\0'
)

login_value() {
  eval "env -- $login /usr/bin/printenv $1"
}

# Replaces this process. A center's login profile may select its own site, so the ssh command's
# environment selects the directory.
launch() {
  set -- "PATH=$login_path:$PATH" "GRIDNODE_DIR=$site" "$@"
  eval "exec env -- $login \"\$@\""
}

is_managed() {
  [ "$(readlink "$1")" = "$managed" ] || [ "$(readlink -f "$1")" = "$(readlink -m "$managed")" ]
}

describe() {
  say system "$(uname -sm)"
  say libc "$(getconf GNU_LIBC_VERSION 2>/dev/null)"
  login=$(login_variables) || say noLogin "${SHELL:-/bin/sh}"
  login_path=$(login_value PATH)
  other=$(login_value GRIDNODE_DIR)
  [ "${other:-$site}" = "$site" ] || say otherSite "$other"
  say directory "$site"
  [ ! -e "$site/gridnode.toml" ] || say hasSite
  case :$login_path: in *:"${link%/*}":*) say isInPath ;; esac
  if [ -h "$base/current" ]; then
    say current "$(basename "$(readlink "$base/current")")"
    for binaries in "$base"/current/node_modules/classic-level/prebuilds/*; do
      [ ! -d "$binaries" ] || say platform "${binaries##*/}"
    done
    if (launch "$managed" --version) >/dev/null 2>&1; then
      say node "$("$base/current/node_modules/.runtime/bin/node" --version 2>/dev/null)"
    fi
  fi
  [ ! -d "$HOME/.local/lib/node_modules/gridnode" ] || say npm
  own=$(PATH=$PATH:$login_path:${link%/*} && command -v gridnode)
  if [ -n "$own" ] && ! is_managed "$own"; then
    say own "$own"
    say ownVersion "$(launch "$own" --version)"
    [ "$own" != "$link" ] || [ ! -h "$link" ] || say isOwnLink
  fi
}

# The rename makes an installation that is still running fail.
discard() {
  for path; do
    [ -e "$path" ] || [ -h "$path" ] || continue
    mv -T "$path" "$part.old" || { rm -rf "$path" && continue; } || return
    rm -rf "$part.old"
  done
}

# Another cluster that shares the home directory may be installing too.
begin() {
  discard "${part%.*}".* && mkdir -p "$base" &&
    find "$base/" -maxdepth 1 -name 'part.*' -mmin +120 -exec rm -rf {} +
}

# receive BYTES DIRECTORY: consumes all bytes, also after an error.
receive() {
  head -c "$1" | {
    mkdir -p "$part/$2" && tar -xzmf - --no-same-owner -C "$part/$2"
    status=$?
    cat >/dev/null
    exit "$status"
  }
}

# compiles BYTES FLAGS: tests whether the daemon could compile the recorder, and consumes all bytes.
compiles() {
  head -c "$1" | {
    trap 'cat >/dev/null; rm -rf "$directory"' EXIT
    directory=
    directory=$(mktemp -d 2>/dev/null || mktemp -d /dev/shm/gridnode.XXXXXX) && cd "$directory" &&
      tar -xzmf - || exit
    if ! (PATH=$login_path:$PATH && command -v cc >/dev/null); then
      echo 'a login finds no cc'
      exit 1
    fi
    # shellcheck disable=SC2086
    (launch timeout 300 cc -o recorder main.c $2 </dev/null)
  }
}

reuse() {
  cp -al "$base/current/$1" "$part/$1" 2>/dev/null || cp -aT "$base/current/$1" "$part/$1"
}

verify() {
  "$part/cli/gridnode" --version >/dev/null
}

activate() {
  chmod -R go-w "$part" && mkdir -p "$versions" &&
    ln -s "connect-versions/$1" "$part.link" && discard "$versions/$1" &&
    mv -T "$part" "$versions/$1" && touch "$versions/$1" && mv -T "$part.link" "$base/current"
}

# Keeps the three newest versions, and those of running processes. The others become links, because
# job scripts and the commands of `gridnode compat` contain their paths. Those that are kept get the
# current launcher, because it runs the current version and must find that version's Node.
retire() {
  for launcher in "$versions"/*/cli/gridnode; do
    [ ! "$launcher" -ef "$managed" ] || continue
    cp "$managed" "$part.link" && mv -T "$part.link" "$launcher" || return
  done
  find "$versions" -mindepth 1 -maxdepth 1 -type d -printf '%T@ %f\n' | sort -rn | tail -n +4 |
    while read -r _ name; do
      [ "$(readlink "$base/current")" != "connect-versions/$name" ] || continue
      # shellcheck disable=SC2062
      if echo "/connect-versions/$name/" | grep -qsF -f - /proc/[0-9]*/cmdline; then continue; fi
      ln -s ../current "$part.link" && discard "$versions/$name" &&
        mv -T "$part.link" "$versions/$name" || exit
    done
}

# publish [replace]
publish() {
  is_managed "$link" || { mkdir -p "${link%/*}" && ln -sT ${1:+-f} "$managed" "$link"; }
}

uninstall() {
  for user in "$base"/site.*; do
    [ -e "$user/gridnode.toml" ] || continue
    echo "$base remains for the site in $(readlink "$user")" >&2
    return
  done
  if is_managed "$link"; then rm "$link" || return; fi
  rm -rf "$base/current" "$versions" "$base"/part.* "$base"/site.* || return
  [ -h "$base" ] || [ ! -d "$base" ] || rmdir --ignore-fail-on-non-empty "$base"
}

step() {
  if output=$(umask 022 && export LC_ALL=C && "$@" 2>&1); then
    say ok
  else
    rm -rf "$part" "$part.link"
    say failed "$output"
  fi
}

trap 'rm -rf "$part" "$part.link"' EXIT
trap 'exit 1' HUP PIPE TERM
describe </dev/null
say ok
while read -r verb first second; do
  if [ "$first" = own ]; then program=$own; else program=$managed; fi
  case $verb in
    compiles | begin | receive | reuse | verify | activate | retire | publish | uninstall) step "$verb" "$first" "$second" ;;
    start)
      user=$base/site.$(echo "$site" | cksum | tr ' ' .)
      [ "$first" = own ] || [ -h "$user" ] || ln -s "$site" "$user"
      launch "$program" start --attached
      ;;
    remove)
      (launch "$program" start --attached) && [ ! -e "$site/gridnode.toml" ] && uninstall
      exit
      ;;
    *) exit 1 ;;
  esac
done
