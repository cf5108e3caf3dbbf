// Stages one task with the host's own code, runs a shell command in its directory, and collects it.

import { execFileSync } from 'node:child_process'
import { openDataCache } from '../../../node/data/cache.ts'
import { collectTask } from '../../../node/host/collect/collect-task.ts'
import { openInputSharing } from '../../../node/host/data/shared-inputs.ts'
import { openFileIndex } from '../../../node/host/files/file-index.ts'
import { stageTranche } from '../../../node/host/stage/stage-tranche.ts'
import type { HostParts } from '../../../node/host/tranche-work.ts'
import type { Driver } from '../../../node/scheduler/driver.ts'
import { loadTree } from '../../../node/staging/stored-tree.ts'
import type { ChunkSource } from '../../../node/staging/transfer.ts'
import { openCounters } from '../../../node/system/counters.ts'
import type { Hash, TrancheId } from '../../../protocol/base/ids.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, type Context } from '../../harness.ts'
import { MiB, openSite, plant } from '../staging/sites.ts'

interface TaskOptions {
  readonly document?: object
  readonly tranche?: object
  readonly contract?: object
  readonly how?: string
  readonly report?: object
  readonly scheduler?: string
  /** The chunks of the tranche's home, if that is another site. */
  readonly source?: ChunkSource
  readonly outputBytesMax?: number
}

export function shell(cwd: string, command: string): string {
  return execFileSync('bash', ['-ec', command], { cwd, encoding: 'utf8' })
}

/**
 * @param setup a command that creates the inputs
 * @param driver if given, tasks can share their inputs, and the caller runs them through it
 */
export async function openHost(ctx: Context, setup: string, driver?: Driver) {
  const { store, workspace, directory: spool } = await openSite(ctx)
  const [jobsDirectory, limit] = [`${spool}/jobs`, { bytes: 1024 * MiB }]
  const logger = { warn: () => undefined, info: () => undefined }
  const cache = await openDataCache({
    directory: `${jobsDirectory}/cache`,
    bytesMax: () => limit.bytes,
    counters: openCounters(),
    logger,
  })
  ctx.after(() => cache.close())
  const inputs = openInputSharing({
    jobsDirectory,
    cache,
    logger,
    driver: driver ?? { kind: 'federation' },
  })
  const release = (id: TrancheId) => Promise.all([inputs.remove(id), cache.release(id)])
  const files = openFileIndex(`${jobsDirectory}/cache`, cache)
  const data = { jobsDirectory, inputs, release, cache, files, sharesFiles: true }
  let tranches = 0
  const nextId = () => String(++tranches).padStart(16, '0') as TrancheId
  const source = workspace.directory(nextId(), 0)
  plant(source, { '.': null })
  shell(source, setup)
  const all = parseOutputPatterns(['**'])
  assert.ok(all.ok)
  const sent = await workspace.collect(source, all.value, {
    owner: 'job',
    bytesMax: 256 * MiB,
    attributes: true,
  })
  const signal = new AbortController().signal
  const stage = async (options: TaskOptions = {}) => {
    const [id, site] = [nextId(), 'host.example']
    const document = {
      inputs: sent.treeHash,
      inputs_bytes: 256 * MiB,
      script: '#!/bin/sh\n',
      args: [],
      tasks: '0',
      name: 'job',
      user: 'ada',
      requirements: '',
      environment: [],
      outputs: ['**'],
      seen_at: '/home/ada/work',
      ...options.document,
    }
    const tranche = {
      id,
      contract: id,
      home: site,
      tasks: [[0, 0]],
      restarts: 0,
      salt: '',
      ...options.tranche,
    }
    const events: EventOf<'taskCollected' | 'taskCollectFailed'>[] = []
    const tables = new Map<string, Map<string, unknown>>([
      ['hostTranches', new Map([[id, tranche]])],
      ['hostContracts', new Map([[id, { id, ...options.contract }]])],
      ['hostJobs', new Map([[id, { document, job: id }]])],
      [
        'hostTasks',
        new Map([[taskKey(id, 0), { how: options.how ?? 'exited', ...options.report }]]),
      ],
    ])
    const parts = {
      site,
      store,
      workspace,
      loop: { tables, push: (event: never) => events.push(event) },
      driver: driver ?? { kind: options.scheduler ?? 'embedded' },
      data,
      inbox: { store: () => Promise.resolve() },
      network: {
        prepare() {},
        fetch: (_: string, header: string, stop: AbortSignal) =>
          options.source!.fetch(header, stop, 0),
      },
      pool: { prepare() {}, assignedEpochMs() {}, inspectSoon() {} },
      taskSubmission: {},
      outbox: { prepare: () => Promise.resolve() },
      jobsSpace: {
        check: () => Promise.resolve({}),
        checkWriting: () => Promise.resolve({}),
        refusedBytes: () => Infinity,
      },
      logger,
      outputBytesMax: options.outputBytesMax ?? MiB,
    } as unknown as HostParts
    await stageTranche(parts, id, signal)
    assert.equal(events.pop(), { kind: 'trancheStaged', tranche: id })
    const collect = () => collectTask(parts, id, 0, signal).then(() => events.pop()!)
    return { directory: workspace.directory(id, 0), collect, id, parts, events }
  }
  const run = async (command: string, options?: TaskOptions) => {
    const { directory, collect } = await stage(options)
    shell(directory, command)
    const event = await collect()
    assert.ok(event.kind === 'taskCollected', JSON.stringify(event))
    const { manifest } = await loadTree(store, event.tree as Hash)
    const paths = manifest.files.map(({ path }) => path)
    return { ...event, manifest, paths, changes: manifest.changes }
  }
  return { store, sent, stage, run, spool, cache, limit, workspace, data }
}
