// Reads the output files of a task that runs in place, for `logs` and the console [OWNER-2].
//
// Invariant: the task chooses these paths, so only its own account follows them.

import { fromBase64 } from '../../../protocol/base/crypto.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import { run, type RunResult } from '../../scheduler/processes/exec.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { accountArguments } from '../../scheduler/processes/switch-account.ts'

export interface TaskFiles {
  /** The task's own directory. */
  readonly directory: string
  readonly account: LocalAccount | undefined
}

/** The copy of a longer stream has only its start and its end. */
const [headBytes, tailBytes] = [512 * 1024, 256 * 1024]
const timeoutMs = 60_000
const noLinkCode = 3

const readPart = `cd -- "$1/.gridnode" && [ -h "$2.link" ] && read -r start <"$2.offset" || exit ${noLinkCode}
[ -f "$2.link" ] || exit 0
tail -c +$((start + $3 + 1)) -- "$2.link" | head -c "$4" | base64 -w 0`

const copyStreams = `cd -- "$1/.gridnode" || exit
for stream in stdout stderr; do
  [ -h $stream.link ] && read -r start <$stream.offset || continue
  path=$(readlink $stream.link)
  if [ ! -f $stream.link ] || [ ! -r $stream.link ]; then
    echo "gridnode: the output is no longer in $path"
  elif [ $(($(stat -L -c %s $stream.link) - start)) -le ${headBytes + tailBytes} ]; then
    tail -c +$((start + 1)) $stream.link | head -c ${headBytes + tailBytes}
  else
    tail -c +$((start + 1)) $stream.link | head -c ${headBytes}
    printf '\\ngridnode: the last ${formatBytes(tailBytes)} follow; the entire output is in %s\\n' "$path"
    tail -c ${tailBytes} $stream.link
  fi >$stream
done`

/** Returns undefined if the stream has no file of the user, so that it is in `.gridnode`. */
export async function peekInPlace(
  task: TaskFiles,
  stream: 'stdout' | 'stderr',
  { offset, bytesMax }: { readonly offset: number; readonly bytesMax: number },
): Promise<Uint8Array | undefined> {
  const { code, stdout } = await asAccount(task, readPart, [stream, `${offset}`, `${bytesMax}`])
  return code === noLinkCode ? undefined : fromBase64(stdout)
}

/**
 * Copies the output of a finished task to where it is collected, because later jobs may replace the
 * files. Can be repeated. Returns the error message, if any.
 */
export async function copyStreamsInPlace(
  task: TaskFiles,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { code, stderr } = await asAccount(task, copyStreams, [], signal)
  return code === 0 ? undefined : stderr.trim().slice(0, 300)
}

function asAccount(
  { directory, account }: TaskFiles,
  script: string,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<RunResult> {
  const argv = [...accountArguments(account), 'sh', '-c', script, 'sh', directory, ...args]
  return run(argv, { timeoutMs, signal, env: ownEnvironment(), cwd: '/' })
}
