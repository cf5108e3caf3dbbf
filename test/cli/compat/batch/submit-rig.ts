// Provides a directory from which batch commands submit jobs, and a fixture daemon that serves the
// test's trees.

import { mkdirSync, writeFileSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import type { Terminal } from '../../../../cli/base/terminal.ts'
import { withDirectoriesAbove } from '../../../../cli/submit/local-paths.ts'
import { listShare, selectAgain } from '../../../../cli/submit/share/list-share.ts'
import type { ResultTree } from '../../../../protocol/api/batch.ts'
import type { JobSummary, TaskRow } from '../../../../protocol/api/jobs.ts'
import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { parseSealed } from '../../../../protocol/base/envelope.ts'
import { matchesNamePattern } from '../../../../protocol/base/name-pattern.ts'
import { listingOrderName } from '../../../../protocol/rules/jobs/data/lookups.ts'
import {
  attributesName,
  decodeAttributes,
} from '../../../../protocol/rules/jobs/file-attributes.ts'
import {
  unpackManifest,
  unpackRoot,
  type Manifest,
} from '../../../../protocol/rules/jobs/manifest.ts'
import { assert, type Context } from '../../../harness.ts'
import {
  fixtureEpochMs,
  fixtureNode,
  refused,
  run,
  type FixtureNode,
  type Ran,
} from '../../fixture-node.ts'
import { counts } from '../../fixtures.ts'

type Files = Readonly<Record<string, string>>

export interface Rig {
  readonly node: FixtureNode
  readonly cwd: string
  /** The environment of the commands. */
  readonly env: Record<string, string>
  /** Returns the id and body of the last submitted job. */
  job(): { readonly id: string; readonly body: Readonly<Record<string, unknown>> }
  /**
   * The files that the task left, or a list with those of each task. Undefined while the job runs.
   */
  left: Files | readonly Files[] | undefined
  directories: string[]
  /** Overrides fields of the task's result tree. */
  tree?: Partial<ResultTree>
  /** Overrides fields of each task's row. */
  taskRow?: Partial<TaskRow>
  /** The jobs that the daemon returns for queries by name or id. */
  readonly jobs: JobSummary[]
  /** The signed bodies of the job control requests. */
  readonly requests: Record<string, unknown>[]
  /** If set, the daemon refuses job control requests with this message. */
  refusal?: string
  isArray?: boolean
  /** The daemon reports the last job as cancelled. */
  isCancelled?: boolean
  /** Runs before the daemon serves a file of the task. */
  meanwhile?: () => Promise<unknown>
  call(as: string, ...args: readonly string[]): Promise<Ran>
}

function digest(text: string): string {
  return sha256Hex(text === '' ? '' : sha256Hex(text))
}

/** The rig's results have no record, so only those of a declared job are applied. */
export async function openUncheckedRig(...args: Parameters<typeof openRig>): Promise<Rig> {
  const rig = await openRig(...args)
  Object.assign(rig.env, { GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' })
  return rig
}

/** Without `policy`, no site offers roots. */
export async function openRig(
  ctx: Context,
  { cwd = ctx.tmp(), policy }: { readonly cwd?: string; readonly policy?: SharePolicy } = {},
): Promise<Rig> {
  let sealed: ReturnType<typeof parseSealed> | undefined
  const env: Record<string, string> = {
    HOME: ctx.tmp(),
    COLOUR: 'off',
    PATH: '/usr/bin:/bin',
    GRIDNODE_BATCH_HELPER: 'off',
  }
  const job = (): { id: string; body: Record<string, unknown> } => {
    if (!sealed?.ok) throw new Error('no job was submitted')
    return { id: sealed.value.sid.slice(0, 12), body: sealed.value.body as Record<string, unknown> }
  }
  const trees = {
    ...(policy && { 'POST /v1/preflight/share': () => ({ json: policy }) }),
    'GET /v1/batch': ({ query }: { query: Record<string, string> }) => ({
      json: [
        ...rowsOf(),
        ...rig.jobs.flatMap((one) => (query['numbers'] ? { ...one, taskRows: [] } : [])),
      ],
    }),
    'GET /v1/info': () => ({
      json: { site: 'a.example', spoolBytesMax: policy?.spoolBytesMax },
    }),
  }
  const leftBy = (task: string | undefined): Files => [rig.left ?? []].flat()[Number(task)] ?? {}
  const rowsOf = (): unknown[] => {
    if (!sealed) return []
    const over = rig.left !== undefined
    return [
      {
        job: job().id,
        name: 'j',
        user: 'alice',
        state: over ? 'done' : 'active',
        note: '',
        submittedEpochMs: fixtureEpochMs,
        tasks: counts({}),
        spent: '0',
        held: '0',
        sites: [],
        array: rig.isArray ?? false,
        waiting: '',
        parked: '',
        onHold: '',
        cores: 1,
        memoryMib: 1,
        walltimeSeconds: 60,
        gpus: 0,
        nodes: 1,
        priority: 1_024,
        queue: '',
        project: '',
        seenAt: cwd,
        ...(over && { endedEpochMs: fixtureEpochMs + 5_000 }),
        taskRows: [rig.left].flat().map((_, task) => ({
          task,
          state: over ? 'done' : 'running',
          site: 'b.example',
          contract: 'c',
          ...(over && { exitCode: 0, endedEpochMs: fixtureEpochMs + 5_000 }),
          ...rig.taskRow,
        })),
      },
    ]
  }
  const node = await fixtureNode(
    ctx,
    new Proxy<Record<string, never>>(trees as never, {
      get(routes, name: string) {
        if (name === 'POST /v1/jobs') {
          return ({ text }: { text: string }) => {
            const note = text.includes('"alter":')
              ? (JSON.parse(text) as { job: string }).job
              : text
            sealed = parseSealed(note, { bytesMax: 1_000_000 })
            return { json: { job: job().id, already: false } }
          }
        }
        if (name.endsWith('/tree')) {
          return ({ query }: { query: Record<string, string> }) => {
            const files = Object.entries(leftBy(query['task'])).map(([path, text]) => ({
              path,
              sizeBytes: Buffer.byteLength(text),
              executable: false,
              digest: digest(text),
            }))
            const changes = { complete: true, deleted: deletedPaths(rig, leftBy(query['task'])) }
            return { json: { files, directories: rig.directories, changes, ...rig.tree } }
          }
        }
        if (name.endsWith('/tree/file')) {
          return ({ query }: { query: Record<string, string> }) => {
            const text = leftBy(query['task'])[query['path'] ?? '']
            if (text === undefined) return refused(404, 'not_found', 'no')
            const { meanwhile = () => Promise.resolve() } = rig
            delete rig.meanwhile
            return {
              write: (response: ServerResponse) => void meanwhile().then(() => response.end(text)),
            }
          }
        }
        if (rig.isCancelled && name === `GET /v1/jobs/${job().id}`) {
          return () => ({ json: { state: 'cancelled' } })
        }
        if (name === 'GET /v1/jobs') {
          return ({ query }: { query: Record<string, string> }) => ({
            json: rig.jobs
              .filter(
                (one) =>
                  (query['name'] === undefined || one.name === query['name']) &&
                  (query['like'] === undefined || matchesNamePattern(query['like'], one.name)),
              )
              .slice(Number(query['skip'] ?? 0))
              .slice(0, Number(query['limit'])),
          })
        }
        if (name === 'POST /v1/ask') {
          return ({ text }: { text: string }) => {
            if (rig.refusal) return refused(507, 'spool_full', rig.refusal)
            const { note } = JSON.parse(text) as { note: string }
            const asked = parseSealed(note, { bytesMax: 1_000_000 })
            if (asked.ok) rig.requests.push(asked.value.body as Record<string, unknown>)
            return { json: { kind: 'value', value: { detail: 'done', job: {} } } }
          }
        }
        return routes[name]
      },
    }),
  )
  const rig: Rig = {
    node,
    cwd,
    env,
    job,
    left: undefined,
    directories: [],
    jobs: [],
    requests: [],
    call: (as, ...args) =>
      run(ctx, ['compat', '--dir', node.directory, '--as', as, '--', ...args], { cwd, env }),
  }
  return rig
}

export function put(rig: Rig, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(rig.cwd, path, '..'), { recursive: true })
    writeFileSync(join(rig.cwd, path), text)
  }
}

export function sentManifest({ node: { chunks } }: Rig, tree: string): Manifest {
  const root = assert.accepted(unpackRoot(chunks.get(tree)!))
  const packed = Buffer.concat(root.chunks.map((hash) => chunks.get(hash)!))
  return assert.accepted(unpackManifest(root, packed))
}

function deletedPaths(rig: Rig, left: Files): string[] {
  const inputs = String(rig.job().body['inputs'])
  if (inputs === '') return []
  const { files, directories } = sentManifest(rig, inputs)
  const before = withDirectoriesAbove([...files.map(({ path }) => path), ...directories])
  const after = withDirectoriesAbove([...Object.keys(left), ...rig.directories])
  return [...before].filter((path) => !after.has(path))
}

/** Returns the symbolic links of the last job's tree. */
export function linksSent(rig: Rig): Manifest['links'] {
  const manifest = sentManifest(rig, String(rig.job().body['inputs']))
  const files = manifest.files.filter(({ path }) => path !== attributesName)
  const { chunks } = manifest.files.find(({ path }) => path === attributesName)!
  return decodeAttributes(Buffer.concat(chunks.map((hash) => rig.node.chunks.get(hash)!)), files)
    ?.links
}

/** Returns the user's files in a tree, with their attributes. */
export function sentFiles(rig: Rig, tree = String(rig.job().body['inputs'])): Manifest['files'] {
  const all = sentManifest(rig, tree).files
  const files = all.filter(({ path }) => path !== attributesName)
  const { chunks = [] } = all.find(({ path }) => path === attributesName) ?? {}
  const bytes = Buffer.concat(chunks.map((hash) => rig.node.chunks.get(hash)!))
  const attributes = decodeAttributes(bytes, files)?.files
  return files
    .map((file, at) => ({ ...file, ...attributes?.[at] }))
    .filter(({ path }) => path !== listingOrderName)
}

/** Returns the paths and contents of the files that were sent. */
export function sent(rig: Rig, tree?: string): Files {
  const { chunks } = rig.node
  const files = sentFiles(rig, tree).filter(({ withheldBytes }) => !withheldBytes)
  return Object.fromEntries(
    files.map((file) => [
      file.path,
      Buffer.concat(file.chunks.map((hash) => chunks.get(hash)!)).toString(),
    ]),
  )
}

/** Lists a whole directory, as for a batch job that names no other path. */
export async function listDirectory(root: string, terminal: Terminal): Promise<Manifest> {
  const parts = [{ path: root, extent: 'whole' } as const]
  const share = { root, parts, bytesMax: 2 ** 30, links: [], generated: [], excluded: [] }
  return (await listShare(share, selectAgain(share, terminal)!, terminal)).manifest
}
