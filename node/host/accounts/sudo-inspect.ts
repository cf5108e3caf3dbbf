// Lists and reads the private files of a running task as its job account. Their modes must stay,
// because programs such as ssh, PostgreSQL and Parsl refuse files that their group can read.
//
// Invariant: no link is followed, because the account may see more here than in the task's sandbox.

import { listedEntriesMax } from '../../../protocol/rules/jobs/data/kept-listing.ts'
import { pathErrorOf, pathErrorTexts } from '../../../protocol/rules/jobs/manifest.ts'
import { namesMax, refused, type InspectedPath } from '../../staging/inspect.ts'

/** Prints a line with the outcome, then the data. Inode numbers reveal a directory that became a link. */
const script = `cd -P -- "$1" || exit
offset=$2 count=$3; shift 3
export LC_ALL=C
finish() { echo "$1"; exit; }
for name; do
  shift
  found=$(stat -c '%F %d %i' "./$name") || finish absent
  case $#:$found in
    *:directory*) cd -P "./$name" && [ "$(stat -c '%F %d %i' .)" = "$found" ] || exit ;;
    0:regular*)
      stat -c 'file %s' "./$name" || exit
      { dd if="./$name" iflag=nofollow,nonblock,skip_bytes,count_bytes bs=64k skip="$offset" \\
        count="$count" status=none || kill $$; } | base64
      exit ;;
    0:*) finish other ;;
    *) finish parent ;;
  esac
done
[ -r . ] || exit
echo directory
find . -mindepth 1 -maxdepth 1 -printf '%y/%s/%T@/%f\\0' | head -zn ${namesMax} |
  sort -zt/ -k4 | head -zn ${listedEntriesMax}`

/**
 * Behaves like `inspectPath` without paging.
 *
 * @param runScript runs a script with the task's directory and `args`, and returns its output
 */
export async function inspectAsAccount(
  path: string,
  { offset, bytesMax }: { readonly offset: number; readonly bytesMax: number },
  runScript: (script: string, args: readonly string[]) => Promise<string>,
): Promise<InspectedPath> {
  const error = path === '' ? undefined : pathErrorOf(path)
  if (error !== undefined) throw refused(path, pathErrorTexts[error])
  const names = path === '' ? [] : path.split('/')
  const output = await runScript(script, [String(offset), String(bytesMax), ...names])
  const [, outcome, size, data = ''] = /^(\w+) ?(\d*)\n(.*)$/s.exec(output) ?? []
  if (outcome === 'file') {
    // The file may have grown since its size was read.
    const bytes = Buffer.from(data, 'base64').subarray(0, Math.max(0, Number(size) - offset))
    return { kind: 'file', bytes, sizeBytes: Number(size) }
  }
  if (outcome === 'other') throw refused(path, 'is not a regular file')
  if (outcome === 'parent') throw refused(path, 'has a parent that is a link or a file')
  if (outcome !== 'directory') throw refused(path, 'does not exist')
  return { kind: 'directory', entries: data.split('\0').slice(0, -1).map(entryOf) }
}

function entryOf(record: string) {
  const [type, size, seconds, name = ''] = record.split('/')
  const kind = type === 'f' ? 'file' : type === 'd' ? 'directory' : 'other'
  const modifiedEpochMs = Math.floor(Number(seconds) * 1_000)
  return { name, kind, sizeBytes: Number(size), modifiedEpochMs } as const
}
