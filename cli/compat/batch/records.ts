// Stores the batch jobs of one user: the directory as it was sent, where the output goes, and which
// tasks' files are back. The records are in the user's own state directory. So files are copied
// back with the user's rights, whichever account runs the node.
//
// Invariants: a record is stored before its job is submitted. The listing is removed when all files
// are back. The oldest records are removed when there are too many. Only one process at a time
// copies into a directory.

import {
  appendFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import type { TreeListing } from '../../../node/http/api/batch.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Terminal } from '../../base/terminal.ts'

export type Dialect = 'slurm' | 'pbs' | 'torque' | 'lsf' | 'grid_engine'

export interface JobRecord {
  readonly job: string
  /** The data directory of the job's node. */
  readonly node: string
  readonly dialect: Dialect
  readonly name: string
  /** Both are absolute paths, and the second is inside the first. */
  readonly root: string
  readonly directory: string
  readonly submittedEpochMs: number
  readonly command: string
  /** Patterns in the scheduler's own form; '' for none. */
  readonly streams: {
    readonly out: string
    readonly error: string
    readonly join: boolean
    /** The files that are appended to instead of replaced. */
    readonly append?: { readonly out: boolean; readonly error: boolean }
  }
  /** The jobs that it waited for. Their files are copied back first. */
  readonly after?: readonly string[]
  readonly brought: readonly number[]
  /** All files are back, or no more will come. */
  readonly whole: boolean
}

/** A job whose directory is listed again before it begins. */
export interface LateLook {
  readonly job: string
  readonly node: string
  readonly root: string
  readonly parts?: readonly string[]
  /** The tree that was sent with it. */
  readonly tree: string
  /** When it was submitted. */
  readonly epochMs: number
  /** When it may begin by its owner's wish; 0: at once. */
  readonly beginEpochMs: number
}

export interface Records {
  /** For append-output.ts. A folder in it that is named for a job is removed with the record. */
  readonly appendFolder: string
  get(job: string): JobRecord | undefined
  /** The first record of a job comes with its listing. */
  put(record: JobRecord, listing?: TreeListing): void
  /** The directory as it was sent. */
  listing(job: string): TreeListing
  remove(job: string): void
  lookLater(look: LateLook): void
  looks(node: string): readonly LateLook[]
  isLate(job: string): boolean
  looked(job: string): void
  /** Stores messages about a job's results until a command prints them. */
  addNotes(job: string, text: string): void
  /** Returns and removes the messages about these jobs, or about all. */
  takeNotes(jobs?: readonly string[]): string
  /** The jobs that are not complete. */
  open(): JobRecord[]
  /** Undefined when another process holds the lock for long. */
  lock(root: string): Promise<(() => void) | undefined>
  /** The lock of the background process for a node. Undefined when there is one. */
  helperLock(node: string): Promise<(() => void) | undefined>
  helperRuns(node: string): boolean
}

/** The result in which a DRMAA job records how its command ended. It is not copied back. */
export const endRecordName = '.gridnode-drmaa-end'

const recordsMax = 20_000
const lockWaitMs = 20_000
const lockLookMs = 40
const emptyMsMax = 60_000
/** For one job. The error files of its tasks have the rest. */
const notesBytesMax = 16 * 1024

export function openRecords(terminal: Terminal): Records {
  const folder = stateFolder(terminal)
  const [openFolder, wholeFolder, sentFolder, lateFolder] = ['open', 'whole', 'sent', 'late'].map(
    (name) => join(folder, name),
  ) as [string, string, string, string]
  const notesFolder = join(folder, 'notes')
  const appendFolder = join(folder, 'append')
  for (const one of [openFolder, wholeFolder, sentFolder, lateFolder, notesFolder, appendFolder]) {
    mkdirSync(one, { recursive: true, mode: 0o700 })
  }
  const read = <Kind = JobRecord>(path: string): Kind | undefined => {
    try {
      return JSON.parse(readFileSync(path, 'utf8')) as Kind
    } catch (error) {
      // A damaged record must not keep the others from being read.
      const isNone =
        error instanceof SyntaxError || (error as NodeJS.ErrnoException).code === 'ENOENT'
      if (isNone) return undefined
      throw error
    }
  }
  const write = (path: string, content: string | Buffer): void => {
    const part = join(folder, `part-${process.pid}`)
    writeFileSync(part, content, { mode: 0o600 })
    renameSync(part, path)
  }
  const lockFile = (kind: string, path: string): string =>
    join(folder, `${kind}-${sha256Hex(path).slice(0, 16)}`)
  const remove = (job: string): void => {
    rmSync(join(openFolder, job), { force: true })
    rmSync(join(sentFolder, job), { force: true })
    rmSync(join(lateFolder, job), { force: true })
    rmSync(join(appendFolder, job), { force: true, recursive: true })
  }
  return {
    appendFolder,
    get: (job) => read(join(openFolder, job)) ?? read(join(wholeFolder, job)),
    put(record, listing) {
      const { job, whole } = record
      if (listing) write(join(sentFolder, job), gzipSync(JSON.stringify(listing)))
      write(join(whole ? wholeFolder : openFolder, job), JSON.stringify(record))
      if (!whole) return
      remove(job)
      prune(wholeFolder)
    },
    listing: (job) =>
      JSON.parse(gunzipSync(readFileSync(join(sentFolder, job))).toString()) as TreeListing,
    remove,
    lookLater: (look) => write(join(lateFolder, look.job), JSON.stringify(look)),
    looks: (node) =>
      readdirSync(lateFolder)
        .flatMap((job) => read<LateLook>(join(lateFolder, job)) ?? [])
        .filter((look) => look.node === node),
    isLate: (job) => existsSync(join(lateFolder, job)),
    looked: (job) => rmSync(join(lateFolder, job), { force: true }),
    addNotes(job, text) {
      const file = join(notesFolder, job)
      const size = statSync(file, { throwIfNoEntry: false })?.size
      if (size === undefined) prune(notesFolder)
      if ((size ?? 0) < notesBytesMax) appendFileSync(file, text, { mode: 0o600 })
    },
    takeNotes(jobs) {
      const wanted = jobs && new Set(jobs)
      const taken = join(folder, `notes-${process.pid}`)
      return readdirSync(notesFolder)
        .filter((job) => wanted?.has(job) ?? true)
        .map((job) => {
          try {
            renameSync(join(notesFolder, job), taken)
            return readFileSync(taken, 'utf8')
          } catch {
            // Another command has printed them.
            return ''
          } finally {
            rmSync(taken, { force: true })
          }
        })
        .join('')
    },
    open: () => readdirSync(openFolder).flatMap((job) => read(join(openFolder, job)) ?? []),
    lock: (root) => lock(lockFile('lock', root), terminal, lockWaitMs),
    helperLock: (node) => lock(lockFile('helper', node), terminal, 0),
    helperRuns(node) {
      const file = lockFile('helper', node)
      return existsSync(file) && !isLeft(file)
    },
  }
}

function prune(folder: string): void {
  const names = readdirSync(folder)
  if (names.length <= recordsMax) return
  const aged = names.map((name) => ({ name, at: statSync(join(folder, name)).mtimeMs }))
  aged.sort((a, b) => a.at - b.at)
  for (const { name } of aged.slice(0, names.length - recordsMax * 0.9)) {
    rmSync(join(folder, name), { force: true })
  }
}

async function lock(
  file: string,
  terminal: Terminal,
  waitMs: number,
): Promise<(() => void) | undefined> {
  const until = terminal.nowEpochMs() + waitMs
  for (;;) {
    try {
      writeFileSync(file, String(process.pid), { flag: 'wx', mode: 0o600 })
      return () => rmSync(file, { force: true })
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    }
    if (isLeft(file)) {
      takeAway(file)
      continue
    }
    if (terminal.nowEpochMs() >= until) return undefined
    await terminal.sleep(lockLookMs)
  }
}

/** Whether the process that holds the lock has ended. */
function isLeft(file: string): boolean {
  try {
    const text = readFileSync(file, 'utf8')
    // The file is empty: it has just been made, or its maker ended at that moment.
    if (text === '') return Date.now() - statSync(file).mtimeMs > emptyMsMax
    process.kill(Number(text), 0)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH'
  }
}

/** Removes a lock. If another process has taken it in the meantime, it is put back. */
function takeAway(file: string): void {
  const aside = `${file}.${process.pid}`
  try {
    renameSync(file, aside)
    if (!isLeft(aside)) linkSync(aside, file)
  } catch {
    // Another process was faster.
  }
  rmSync(aside, { force: true })
}

function stateFolder({ env: { XDG_STATE_HOME: states, HOME: home } }: Terminal): string {
  return join(states || join(home || homedir(), '.local', 'state'), 'gridnode', 'batch')
}

/** The working directory of jobs that ask for `/`, as programs do that need none. */
export function emptyDirectory(terminal: Terminal): string {
  const directory = join(stateFolder(terminal), 'empty')
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  return directory
}
