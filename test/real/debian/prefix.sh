# Functions for bash scripts that unpack packages of a newer Debian into a directory. Nothing else on
# the machine changes, and no package has to be installed first.

# debian_source RELEASE: prints the line of sources.list.
debian_source() {
  local release=$1 debian keys=/usr/share/keyrings/debian-archive-keyring.gpg
  # The machine's own mirror. Without release information, this needs no `apt-get update`.
  debian=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages' \
    "Release: $(. /etc/os-release && echo "$VERSION_CODENAME")" 'Component: main' | sed -n 1p)
  echo "deb [signed-by=$keys] $debian $release main"
}

# open_release RELEASE: creates $work, which is removed when the script exits. With
# APT_CONFIG=$work/apt.conf, apt sees that release, and the installed packages of $work/status.
open_release() {
  local release=$1
  umask 022
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  unpacked=$work/root
  mkdir -p "$work"/{lists,archives}/partial "$work/debs" "$unpacked"
  touch "$work/status"
  debian_source "$release" >"$work/sources"
  cat >"$work/apt.conf" <<END
Dir::State "$work"; Dir::State::Lists "$work/lists"; Dir::State::status "$work/status";
Dir::Cache "$work"; Dir::Cache::Archives "$work/archives";
Dir::Etc::SourceList "$work/sources"; Dir::Etc::SourceParts "/dev/null";
Dir::Etc::PreferencesParts "/dev/null"; Acquire::Languages "none"; Acquire::Retries "3";
APT::Sandbox::User "root";
END
  APT_CONFIG=$work/apt.conf apt-get -qq update
}

# unpack_packages RELEASE PACKAGE...: unpacks the packages, and that release's C library, into
# $unpacked, which is removed when the script exits.
unpack_packages() {
  local package
  open_release "$1"
  shift
  (
    export APT_CONFIG=$work/apt.conf
    cd "$work/debs"
    apt-get -qq download "$@" libc6 libstdc++6 libgcc-s1 patchelf
  )
  for package in "$work"/debs/*.deb; do dpkg-deb -x "$package" "$unpacked"; done
  mv "$unpacked/usr/bin/patchelf" "$work"
}

# The directory below $1 that contains the C library.
libraries_in() {
  dirname "$(find "$1" -type f -name 'ld-linux*.so.*' -print -quit)"
}

# use_libraries LIBRARIES MORE PROGRAM...: makes the programs load the C library in LIBRARIES,
# because the machine's is too old, and prefer the other libraries there and in MORE.
use_libraries() {
  local libraries=$1 more=$2 loader program
  shift 2
  loader=$(find "$libraries" -name 'ld-linux*.so.*' -print -quit)
  for program; do
    [[ $(head -c 4 "$program" | tr -d '\0') == $'\x7fELF' && ! -L $program ]] || continue
    "$loader" --library-path "$libraries" "$work/patchelf" --set-interpreter "$loader" \
      --force-rpath --set-rpath "$libraries:$more" "$program"
  done
}
