# The installation and removal steps that the DEB and the RPM share. Each maintainer script consists
# of this file and a call.
#
# No step deletes the data directory, the configuration or the account that owns them. The service
# runs after an upgrade only if it ran before.

set -e
umask 022
program=/opt/gridnode
archive=/opt/gridnode.archive
archive_entries='cli docs lib node node_modules package.json LICENSE README.md'
data=/srv/gridnode
unit=gridnode.service
local_unit=/etc/systemd/system/$unit
agents_unit=gridnode-agents.service
overflow_unit=gridnode-overflow.service
overflow_settings=/etc/gridnode-overflow/settings.json
was_running=/run/gridnode-package.restart
was_archive=/run/gridnode-package.archive

note() { printf 'gridnode: %s\n' "$@" >&2; }
has_systemd() { [ -d /run/systemd/system ]; }
reload_units() { if has_systemd; then systemctl daemon-reload; fi; }

# A center may define the account beforehand, with the same IDs on all machines.
create_account() {
  getent group gridnode >/dev/null || groupadd --system gridnode
  getent passwd gridnode >/dev/null && return
  # The daemon lists the modules with a login shell.
  useradd --system --gid gridnode --no-create-home --home-dir /var/lib/gridnode \
    --shell /bin/bash --comment 'gridnode daemon' gridnode
  install -d -o gridnode -g gridnode -m 700 /var/lib/gridnode
}

# The package does not own the directory, so that an upgrade cannot reset its owner and mode.
create_data_directory() {
  if [ -e $data ]; then
    # Of the existing directories, only a new, empty disk is taken over.
    [ "$(stat -Lc %u $data)" = 0 ] && entries=$(ls -A $data) || return 0
    [ -z "${entries#lost+found}" ] || return 0
  fi
  install -d -o gridnode -g gridnode -m 700 $data ||
    note "create $data with owner gridnode and mode 0700"
}

is_forbidden() {
  policy=0
  [ ! -x /usr/sbin/policy-rc.d ] || /usr/sbin/policy-rc.d "$@" || policy=$?
  [ $policy = 101 ]
}

# The daemon starts workers from its files, so it must not run while they are replaced.
stop_service() {
  has_systemd || return 0
  case $(systemctl is-active $unit) in active | activating | reloading) ;; *) return 0 ;; esac
  if is_forbidden $unit stop; then
    note 'policy-rc.d forbids stopping the daemon; restart or stop it now'
    return
  fi
  : >$was_running
  systemctl stop $unit
}

resume_service() {
  reload_units
  [ -e $was_running ] || return 0
  rm $was_running
  systemctl start $unit && return
  note "the daemon did not start again; see 'journalctl -u gridnode'"
  return 1
}

has_overflow() { grep -qsF "\"$(readlink -f $program)/cli/gridnode\"" "$overflow_settings"*; }

# The service rebuilds the hook when it starts. Proxies and agents keep running.
restart_overflow() {
  has_overflow || return 0
  has_systemd && ! is_forbidden $overflow_unit restart && reload_units &&
    systemctl try-restart $overflow_unit && return
  note "the overflow service was not restarted; restart it now"
}

# A command that waits for a job loads modules of its own version after the upgrade. Their names
# contain a hash of their content, so they can stay in lib/ until the next upgrade.
save_modules() {
  delete_retained_modules
  set -- $program/lib/*-????????.js
  [ -e "$1" ] || return 0
  mkdir $program/.saved
  cp "$@" $program/.saved/
}

retain_modules() {
  set --
  for path in $program/.saved/*.js; do
    if [ -e "$path" ] && [ ! -e "$program/lib/${path##*/}" ]; then
      echo "${path##*/}" >>$program/lib/.retained
      set -- "$@" "$path"
    fi
  done
  [ $# = 0 ] || mv "$@" $program/lib/
  rm -rf $program/.saved
}

delete_retained_modules() {
  set -- $program/.saved $program/lib/.retained
  if [ -e $program/lib/.retained ]; then
    while read -r name; do set -- "$@" "$program/lib/${name:?}"; done <$program/lib/.retained
  fi
  rm -rf "$@"
}

# Moves only the archive's entries, because the directory may also contain a site's data.
move_archive_entries() {
  for name in $archive_entries; do
    [ ! -e "$1/$name" ] || mv -T "$1/$name" "$2/$name"
  done
}

set_archive_aside() {
  [ -e $program/cli/gridnode ] || return 0
  [ ! -e $archive ] || mv -T --backup=numbered $archive $archive.old
  mkdir $archive
  : >$was_archive
  move_archive_entries $program $archive
  note "moved the previous installation to $archive"
}

restore_archive() {
  [ -e $was_archive ] || return 0
  mkdir -p $program
  move_archive_entries $archive $program
  rm $was_archive
  rmdir $archive
}

# The link in /usr/local/bin stays, because cron jobs and edited units use it.
adopt_unit() {
  if [ -e $was_archive ] && [ -s $local_unit ] &&
    [ "$(cat $local_unit)" = "$(cat $archive/docs/deploy/systemd/$unit)" ]; then
    state=$(systemctl is-enabled $unit) || true
    mv $local_unit $archive/
    reload_units
    [ "$state" != enabled ] || systemctl reenable $unit
  fi
  rm -f $was_archive
  [ ! -s $local_unit ] || note "$local_unit overrides the packaged unit;" \
    "move your changes to a drop-in with 'systemctl edit gridnode'"
  other=/usr/local/bin/gridnode
  [ ! -e $other ] || [ "$(readlink -f $other)" = "$(readlink -f /usr/bin/gridnode)" ] ||
    note "$other hides the packaged program; remove it"
}

before_upgrade() {
  create_account
  save_modules
  stop_service
}

before_install() {
  before_upgrade
  create_data_directory
  set_archive_aside
}

after_install() {
  mkdir -p $local_unit.d
  adopt_unit
  restart_overflow
  resume_service
}

before_removal() {
  # Forwarded jobs need the program to finish, and only it can remove the proxy nodes safely.
  if has_overflow; then
    note "Slurm's proxy nodes use this program; run 'gridnode overflow remove' first"
    exit 1
  fi
  stop_service
  rm -f $was_running
  if command -v systemctl >/dev/null; then systemctl disable $unit || true; fi
  if [ -h /etc/systemd/system/multi-user.target.wants/$agents_unit ]; then
    systemctl disable --now $agents_unit || true
  fi
  delete_retained_modules
  # Commands that root runs write their compile cache here.
  rm -rf $program/node_modules/.cache
}

after_removal() {
  rmdir $local_unit.d 2>/dev/null || true
  reload_units
  [ ! -e $data/keys ] || note "the site's keys and ledgers remain in $data"
}
