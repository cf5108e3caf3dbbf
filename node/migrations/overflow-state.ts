// Converts the state of overflow on the proxy machine, as versions 0.5.0 to 0.7.0 have left it, to
// format 1. The spool and the verdict of the self-test need no conversion; a verdict `skipped` is read
// as none.
//
// Invariants: a file is copied to `backups/` before it is replaced. Each file shows by its contents
// whether it is converted, and the records are replaced last, so an interrupted run is repeated.

import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import pRetry from 'p-retry'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import { isRecord, parseJson } from '../system/decoding.ts'
import { Failure } from '../system/failure.ts'
import { replaceFile, syncDirectory } from '../system/files.ts'

/** A file, and the state directory of overflow, which has the backups. */
type Stored = Readonly<Record<'file' | 'state', string>>

interface Slurm {
  readonly partition: string
  readonly signal: AbortSignal
  /** Returns the output of a command. @throws if it fails */
  run(...argv: readonly string[]): Promise<string>
}

type Row = Record<string, unknown>

const recordsFormat = 1
const retryMsMax = 10_000

/** Settings from the setup of 0.5.0 lack `autoConstraints`, which meant `off`. */
export function convertSettings({ file, state }: Stored): void {
  const text = readIfPresent(file)
  const stored = parseJson(text ?? '')
  if (!isRecord(stored) || 'autoConstraints' in stored) return
  backUp(state, file, text!)
  const settings = { ...stored, autoConstraints: 'off' }
  replaceFile(file, `${JSON.stringify(settings, undefined, 2)}\n`, 0o644)
}

/**
 * Waits for slurmctld, which may start after the service, and leaves the
 * records unchanged if the signal is aborted first.
 *
 * @throws Failure `later_format`
 */
export async function convertRecords(
  { file, state }: Stored,
  slurm: Slurm,
  log: (line: string) => void,
): Promise<void> {
  const text = readIfPresent(file)
  const stored = parseJson(text ?? '{}')
  // The service sets a damaged file aside.
  if (!isRecord(stored) || stored['format'] === recordsFormat) return
  if ('format' in stored) {
    const what = `${file} has format ${JSON.stringify(stored['format'])}, but this version reads ${recordsFormat}`
    throw new Failure('later_format', `${what}; upgrade gridnode on this machine`)
  }
  const records = convertedRecords(stored)
  const backup = text && backUp(state, file, text)
  const { signal } = slurm
  try {
    await pRetry(() => removeReservations(slurm, records.proxies), {
      retries: Infinity,
      maxTimeout: retryMsMax,
      signal,
      onFailedAttempt({ error, attemptNumber }) {
        if (attemptNumber === 1) log(`waiting for Slurm: ${error.message}`)
      },
    })
  } catch (error) {
    if (signal.aborted) return
    throw error
  }
  mkdirSync(dirname(file), { recursive: true, mode: 0o755 })
  replaceFile(file, JSON.stringify(records), 0o600)
  if (backup) log(`converted ${file}; its backup is ${backup}`)
}

/** The `moves` of 0.5.0 are dropped: its jobs have the partition of overflow, and are listed for that. */
function convertedRecords(stored: Row) {
  const rows = (name: string): Row[] => [stored[name]].flat().filter(isRecord)
  const limited = new Set(rows('limits').map(({ id }) => id))
  // Version 0.5.0 recorded neither the array of a proxy, nor that it had extended its time limit.
  const extended = rows('proxies')
    .filter((one) => !('arrayId' in one) && one['limitMinutes'] !== 0 && !limited.has(one['id']))
    .map(({ id, limitMinutes }) => ({ id, minutes: limitMinutes, at: 0 }))
  return {
    format: recordsFormat,
    proxies: rows('proxies').map((one): Row => ({ arrayId: one['id'], ...one })),
    returns: rows('returns'),
    pauses: rows('pauses').map((one) => ({ returns: 0, ...one })),
    causes: rows('causes'),
    limits: [...rows('limits'), ...extended],
    unshared: rows('unshared'),
    barred: rows('barred'),
  }
}

/**
 * The slurm.conf lines of 0.5.0 have one partition, which is up, and reservations kept jobs off its
 * nodes. Its running proxies continue without them.
 */
async function removeReservations(slurm: Slurm, proxies: readonly Row[]): Promise<void> {
  const scontrol = (...args: string[]) => slurm.run('scontrol', ...args)
  const shown = await scontrol('--all', '--oneliner', 'show', 'reservation')
  for (const name of shown.match(/(?<=^ReservationName=)gridnode-overflow-\S+/gm) ?? []) {
    const partition = await scontrol('--oneliner', 'show', 'partition', slurm.partition)
    const state = { UP: 'DOWN', DRAIN: 'INACTIVE' }[/ State=(\w+)/.exec(partition)?.[1] ?? '']
    if (state) await scontrol('update', `PartitionName=${slurm.partition}`, `State=${state}`)
    const filter = ['--all', '--array', '--states=PD,R', `--reservation=${name}`]
    const jobs = await slurm.run('squeue', '--noheader', '--format=%A %i %t', ...filter)
    for (const [, id, job, phase] of jobs.matchAll(/^(\d+) (\S+) (\w+)$/gm)) {
      // A job whose proxy has not started gets its partitions back.
      const { moved, homes } = proxies.find((one) => one['id'] === Number(id)) ?? {}
      const isBack = phase === 'PD' && moved !== undefined && Array.isArray(homes)
      const partitions = isBack ? [`Partition=${homes.join()}`] : []
      await scontrol('update', `JobId=${job}`, 'ReservationName=', ...partitions)
    }
    await scontrol('delete', `ReservationName=${name}`)
  }
}

function readIfPresent(path: string): string | undefined {
  return existsSync(path) ? readFileSync(path, 'utf8') : undefined
}

/** Names the copy by its digest, so that it replaces none with other contents. */
function backUp(state: string, path: string, text: string): string {
  const directory = join(state, 'backups')
  mkdirSync(state, { recursive: true, mode: 0o755 })
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  syncDirectory(state)
  const copy = join(directory, `${sha256Hex(text).slice(0, 8)}-${basename(path)}`)
  replaceFile(copy, text, 0o600)
  return copy
}
