// [ADMIT-2] Reads what no command of Slurm shows of a pending job from the controller's saved state:
// its variables and its arguments.
//
// Invariant: a result is only a forecast, because these formats are internal. The agent compares it
// with what the proxy gets.

import type { QueuedJob } from './slurm.ts'

type Identity = Pick<QueuedJob, 'id' | 'uid' | 'gid' | 'submitted' | 'tasks'> & {
  readonly command: string
  readonly directory: string
}

export interface SavedArguments {
  readonly args: readonly string[]
  /** The size and the bounds of the job's array. */
  readonly variables: readonly string[]
}

/** Slurm limits a command line to 1 MiB, and stores it twice. */
const recordBytesMax = 3 * 2 ** 20
/** The distance from a job's ID to its time of submission. */
const headBytesMax = 16_384
const anchorsMax = 256
const pathPartsMax = 8
const unset = 0xffff_fffe

/** Parses the file `environment`: a count in the controller's byte order, and the variables. */
export function parseEnvironment(bytes: Buffer): string[] | undefined {
  if (bytes.length < 4) return undefined
  const entries = bytes.toString('utf8', 4).split('\0').slice(0, -1)
  return [bytes.readUInt32LE(), bytes.readUInt32BE()].includes(entries.length) ? entries : undefined
}

/**
 * Searches the file `job_state`. Returns undefined unless all matches agree.
 *
 * @param release the controller's, such as 24.11
 */
export function findArguments(
  state: Buffer,
  job: Identity,
  release: number,
): SavedArguments | undefined {
  const { id, uid, gid } = job
  // These are the fields beside the ID.
  const hasState = release >= 24.11 && release < 25.11
  const anchor = hasState
    ? words(gid, 0, 0, 0, id)
    : release < 24.11
      ? words(id, uid, gid)
      : words(id, unset, unset)
  const found = new Map<string, SavedArguments>()
  for (let [at, left] = [state.indexOf(anchor), anchorsMax]; at >= 0; left--) {
    if (left === 0) return undefined
    // The state follows, and is 0 for a pending job.
    const isJob = !hasState || state[at + anchor.length + 3] === 0
    const saved = isJob && argumentsIn(state.subarray(at, at + recordBytesMax), job)
    if (saved) found.set(JSON.stringify(saved), saved)
    at = state.indexOf(anchor, at + 1)
  }
  return found.size === 1 ? [...found.values()][0] : undefined
}

/** The owner, the time and the directory come first, so that no other user's record matches. */
function argumentsIn(record: Buffer, job: Identity): SavedArguments | undefined {
  const head = record.subarray(0, headBytesMax)
  const owner = head.indexOf(words(job.uid))
  const time = owner < 0 ? -1 : head.indexOf(words(0, job.submitted), owner)
  const start = time < 0 ? -1 : record.indexOf(packed(job.directory), time)
  if (start < 0) return undefined
  const listFrom = (first: Buffer | string, offset: number): string[] | undefined => {
    const at = record.indexOf(first, start)
    // The text may also be the name of a stream, or a part of the command line.
    return (
      stringsAt(record, at - offset) ??
      stringsAt(record, record.indexOf(first, Math.max(start, at + 1)) - offset)
    )
  }
  // Slurm 22.05 shows the arguments after the script's path, which may have spaces too.
  const parts = job.command.split(' ', pathPartsMax)
  const joined = (): string[] | undefined =>
    parts
      .map((_, last) => listFrom(packed(parts.slice(0, last + 1).join(' ')), 4))
      .find((list) => list?.join(' ').trimEnd() === job.command.trimEnd())
  const argv = job.command === '' ? [] : (listFrom(packed(job.command), 4) ?? joined())
  const variables = job.tasks === '' ? [] : listFrom('SLURM_ARRAY_TASK_COUNT=', 8)
  return argv && variables && { args: argv.slice(1), variables }
}

function stringsAt(bytes: Buffer, start: number): string[] | undefined {
  if (start < 0) return undefined
  const strings: string[] = []
  for (let [at, left] = [start + 4, bytes.readUInt32BE(start)]; left > 0; left--) {
    const end = at + 4 < bytes.length ? at + 3 + bytes.readUInt32BE(at) : Infinity
    if (bytes.indexOf(0, at + 4) !== end) return undefined
    strings.push(bytes.toString('utf8', at + 4, end))
    at = end + 1
  }
  return strings.length > 0 ? strings : undefined
}

function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value >>> 0, 4 * at)
  return bytes
}

function packed(text: string): Buffer {
  return Buffer.concat([words(Buffer.byteLength(text) + 1), Buffer.from(`${text}\0`)])
}
