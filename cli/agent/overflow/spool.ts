// Reads and writes the files that a user's proxies share with the agent. node/overflow/spool.ts lists them.

import {
  closeSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { statusFile } from '../../../node/overflow/service/status.ts'
import type { SlurmJob } from '../../../node/overflow/slurm-job.ts'
import {
  fieldsSuffix,
  indexName,
  versionName,
  type ListedJob,
  type Submission,
} from '../../../node/overflow/spool.ts'
import { replaceThrough } from '../../base/shared-files.ts'
import type { StreamName } from '../../results/write-streams.ts'
import { attempt } from '../../submit/local-paths.ts'

export interface Proxy {
  readonly path: string
  readonly pid: number
  readonly umask: number
  /** An earlier proxy has completed the job, which has been requeued since. */
  readonly isRerun: boolean
  /** The streams whose files were empty when the proxy started. */
  readonly empty: readonly StreamName[]
  readonly scriptPath: string
  readonly args: readonly string[]
  readonly isAlive: boolean
  readonly isDone: boolean
  readonly claimant: string | undefined
}

/** What Slurm has prepared for the job's script. */
export interface Launch extends Pick<Proxy, 'umask' | 'args' | 'empty'> {
  readonly script: Uint8Array
  readonly env: Readonly<Record<string, string>>
  readonly directory: string
  readonly files: Readonly<Record<'stdin' | StreamName, string>>
}

/** Copies keep their places across a restart of the service. */
const outageMsMax = 300_000

export function proxyIds(spool: string): number[] {
  return readdirSync(spool)
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
}

/** A proxy touches this file when it has news. */
export function bellOf(spool: string): number | undefined {
  return statSync(join(spool, 'bell'), { throwIfNoEntry: false })?.mtimeMs
}

export function readProxy(spool: string, id: number): Proxy | undefined {
  const path = join(spool, String(id))
  const [pid, umask = '', flags = '', scriptPath = '', ...args] = fieldsOf(
    join(path, 'start'),
    '\0',
  )
  if (pid === undefined) return undefined
  const isAlive = withFifo(path, () => undefined)
  return {
    path,
    pid: Number(pid),
    umask: Number.parseInt(umask, 8),
    isRerun: flags.includes('rerun'),
    empty: (['stdout', 'stderr'] as const).filter((name) => flags.includes(name)),
    scriptPath,
    args,
    isAlive,
    isDone: existsSync(join(path, 'done')),
    claimant: claimantOf(path),
  }
}

export function readLaunch({ path, pid, scriptPath, umask, args, empty }: Proxy): Launch {
  const link = (name: string): string => readlinkSync(`/proc/${pid}/${name}`)
  return {
    umask,
    args,
    empty,
    script: readFileSync(scriptPath),
    env: variablesOf(fieldsOf(join(path, 'environment'), '\0')),
    directory: link('cwd'),
    // The shell redirects descriptors 0 to 2 for its own commands, so the proxy keeps copies.
    files: { stdin: link('fd/5'), stdout: link('fd/6'), stderr: errorPath({ pid }) },
  }
}

export function variablesOf(entries: readonly string[]): Launch['env'] {
  const pairs = entries.flatMap((entry) => {
    const at = entry.indexOf('=')
    return at > 0 ? [[entry.slice(0, at), entry.slice(at + 1)] as const] : []
  })
  return Object.fromEntries(pairs)
}

export function errorPath({ pid }: Pick<Proxy, 'pid'>): string {
  // The file may have been removed [FORWARD-12].
  return readlinkSync(`/proc/${pid}/fd/7`).replace(/ \(deleted\)$/, '')
}

/** Returns the signals that have not been handled, oldest first. */
export function pendingSignals(proxy: Proxy): string[] {
  return fieldsOf(join(proxy.path, 'signals'), '\n').slice(handledCount(proxy))
}

export function takeSignal(proxy: Proxy): void {
  write(proxy, 'accepted', handledCount(proxy) + 1)
}

export function accept(proxy: Proxy): void {
  write(proxy, 'accepted', handledCount(proxy))
}

/** [FORWARD-10] Returns false if the proxy is returning the job. */
export function claim({ path }: Proxy): boolean {
  attempt(() => symlinkSync('agent', join(path, 'claim')))
  return readlinkSync(join(path, 'claim')) === 'agent'
}

function claimantOf(path: string): string | undefined {
  const link = join(path, 'claim')
  return lstatSync(link, { throwIfNoEntry: false }) && readlinkSync(link)
}

export function requestedLimit({ path }: Proxy): string | undefined {
  return fieldsOf(join(path, 'requested'), '\n')[0]
}

/** Shows the proxies that the agent works. */
export function writePulse(spool: string, value: number): void {
  attempt(() => writeFileSync(join(spool, 'pulse'), `${value}\n`))
}

export function requestLimit(proxy: Proxy, minutes: number | undefined): void {
  if (minutes === undefined) rmSync(join(proxy.path, 'limit'), { force: true })
  else write(proxy, 'limit', minutes)
}

/** Returns undefined unless the service has moved the job, and is not returning it. */
export function grantOf(
  spool: string,
  id: number,
): { readonly hasComputePartition: boolean } | undefined {
  const status = statSync(join(spool, '../../recorded', String(id)), { throwIfNoEntry: false })
  return status && { hasComputePartition: status.size > 0 }
}

/** [FACT-5] Returns the partition from which the service has moved the job. */
export function grantedQueue(spool: string, id: number): string | undefined {
  return /^home (\S+)/.exec(readFileSync(join(spool, '../../recorded', String(id)), 'utf8'))?.[1]
}

/** [ADMIT-17] Returns the fields of a moved job that its proxy shows differently. */
export function grantedFields(spool: string, id: number): Partial<SlurmJob['fields']> {
  return readJson(join(spool, '../../recorded', id + fieldsSuffix)) ?? {}
}

export function announceAgent(spool: string): void {
  writeFileSync(join(spool, versionName), '')
}

/** Changes with the index. Returns '' if there is none, or if the service has been down for long. */
export function indexVersion(spool: string, nowEpochMs: number): string {
  const [index, status] = [listedPath(spool, indexName), statusFile(join(spool, '../..'))].map(
    (path) => statSync(path, { throwIfNoEntry: false }),
  )
  return index && nowEpochMs - (status?.mtimeMs ?? 0) < outageMsMax
    ? `${index.ino} ${index.mtimeMs}`
    : ''
}

export function readIndex(spool: string): readonly ListedJob[] {
  return (readListed(spool, indexName) as ListedJob[] | undefined) ?? []
}

export function readSubmission(spool: string, key: string): Submission | undefined {
  return readListed(spool, key) as Submission | undefined
}

function readListed(spool: string, name: string): unknown {
  return readJson(listedPath(spool, name))
}

function readJson(path: string): unknown {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

function listedPath(spool: string, name: string): string {
  return join(spool, '../../listed', basename(spool), name)
}

/** The service appends a line with its refusal, which is empty if it has made the change. */
export function writeChange(spool: string, id: number, change: string): void {
  mkdirSync(join(spool, 'changes'), { recursive: true })
  removeChange(spool, id)
  writeFileSync(join(spool, 'changes', String(id)), `${change.replaceAll('\n', ' ')}\n`)
}

export function readReply(spool: string, id: number): string | undefined {
  return fieldsOf(join(spool, 'changes', String(id)), '\n')[1]
}

export function removeChange(spool: string, id: number): void {
  rmSync(join(spool, 'changes', String(id)), { force: true })
}

/** Without a code, the job has no outcome. */
export function endProxy(proxy: Proxy, code = -1): void {
  write(proxy, 'exit', code)
  withFifo(proxy.path, (descriptor) => writeFileSync(descriptor, '\n'))
}

export function killProxy({ pid }: Proxy): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

export function removeProxy(spool: string, id: number): void {
  rmSync(join(spool, String(id)), { recursive: true, force: true })
}

function handledCount({ path }: Proxy): number {
  return Number(fieldsOf(join(path, 'accepted'), '\n')[0] ?? 0)
}

function write({ path }: Proxy, name: string, value: number): void {
  replaceThrough({ path: join(path, name), part: join(path, `${name}.part`) }, `${value}\n`)
}

/** Returns false if the FIFO has no reader. */
function withFifo(path: string, use: (descriptor: number) => unknown): boolean {
  let descriptor: number
  try {
    descriptor = openSync(join(path, 'wake'), constants.O_WRONLY | constants.O_NONBLOCK)
  } catch (error) {
    if (['ENXIO', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw error
  }
  attempt(() => use(descriptor))
  closeSync(descriptor)
  return true
}

function fieldsOf(path: string, terminator: string): string[] {
  return existsSync(path) ? readFileSync(path, 'utf8').split(terminator).slice(0, -1) : []
}
