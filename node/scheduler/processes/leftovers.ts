// Builds the shell code that removes what earlier users of a pool account have left on a machine
// [ACCOUNT-5]. Pure.
//
// Invariant: the code runs as the account and selects by its user ID or by its own directories, so
// it can affect nothing else.

import type { LocalAccount } from '../driver.ts'

export const temporaryDirectories: readonly string[] = ['/tmp', '/var/tmp', '/dev/shm']

/** Exit code of `endProcesses` if a crontab remains. */
export const crontabCode = 3

/**
 * Takes the user ID. One kill(2) reaches all processes at once, so none escapes by forking; it
 * spares the calling shell. The second one ends what cron or atd has started in between.
 */
export const endProcesses = `[ "$(id -u)" = "$1" ] && [ "$1" != 0 ] || exit 1
exec 2>/dev/null
kill -s KILL -- -1
crontab -r
atq | while read -r job rest; do atrm "$job"; done
kill -s KILL -- -1
for kind in m q s; do
  ipcs -$kind -c | while read -r id mode creator rest; do
    [ "$creator" != "$(id -un)" ] || ipcrm -$kind "$id"
  done
done
[ -z "$(crontab -l)" ] || exit ${crontabCode}`

/**
 * Takes the user ID and directories. Prints one remaining file of each directory. A directory of
 * the account itself stays, but other accounts lose access, which a user may have given them. What
 * they have put there, such as a profile, is deleted or else renamed; only root's files remain.
 */
export const deleteFiles = `[ "$(id -u)" = "$1" ] && [ "$1" != 0 ] || exit 1
exec 2>/dev/null
uid=$1; shift
for directory; do
  owner="-uid $uid"
  [ ! -O "$directory" ] || { chmod go-rwx "$directory"; owner='! -uid 0'; }
  find -H "$directory" -xdev -uid "$uid" -type d ! -perm -700 -exec chmod u+rwx {} \\;
  find -H "$directory" -xdev -mindepth 1 -depth $owner -delete
  [ ! -O "$directory" ] ||
    find -H "$directory" -mindepth 1 -maxdepth 1 $owner ! -name '.gridnode-left-*' \\
      -exec sh -c 'mv -T -- "$1" "$(mktemp -u "$0/.gridnode-left-XXXXXXXX")"' "$directory" {} \\;
  find -H "$directory" -xdev -mindepth 1 $owner -print -quit
done; :`

/**
 * Returns the lines with which a job script cleans its compute node, which the daemon cannot reach.
 * The first job of an assignment on each node does it. Other jobs of the same user may be starting,
 * so it removes only what is older than the assignment and than `youngSeconds`. Any account can
 * create the marker or fill /tmp, so only a marker of the account itself counts.
 *
 * A process is compared with the script by its start time, in hundredths of a second since boot.
 * The age from ps(1) is unusable: procps 4.0 reports 130 years for a process younger than itself.
 */
export function nodeCleanup({ uid }: LocalAccount, assignedEpochMs: number): string {
  const youngSeconds = 5
  return `(
PATH=/usr/bin:/bin uid=${uid} marker=/tmp/.gridnode-${uid}-${assignedEpochMs}
cd / && [ "$(id -u)" = $uid ] || exit
mkdir -m 700 $marker || [ -h $marker ] || [ ! -O $marker ] || exit
now=$(date +%s)
age=$((now - ${Math.floor(assignedEpochMs / 1_000)}))
[ $age -ge ${youngSeconds} ] || age=${youngSeconds}
inspect() {
  line=
  # The name of a process may contain line breaks.
  while read -r part; do line="$line $part"; done <"$1/stat"
  set -- \${line##*) }
  [ $# -ge 20 ] && group=$3 born=\${20}
}
inspect /proc/$$ && oldest=$((born - (age + 1) * 100)) &&
ps -U $uid -o pid= | while read -r pid; do
  inspect "/proc/$pid" && [ "$born" -lt $oldest ] && kill -s KILL -- "-$group" "$pid"
done
find -H ${temporaryDirectories.join(' ')} -xdev -mindepth 1 -maxdepth 1 -uid $uid \\
  ! -newerct "@$((now - age))" -exec sh -c '
    for path; do [ -h "$path" ] || chmod -R u+rwX "$path"; rm -rf --one-file-system "$path"; done
  ' sh {} +
) </dev/null >/dev/null 2>&1
`
}
