// Tests a host's work on a tranche, with a real spool and a stub scheduler.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { openInbox } from '../../../node/attachments/inbox.ts'
import {
  backlogTasksMax,
  openRemovals,
  trancheTasksMin,
} from '../../../node/host/collect/removals.ts'
import { removeTranche } from '../../../node/host/collect/remove-tranche.ts'
import { stageTranche } from '../../../node/host/stage/stage-tranche.ts'
import type { HostParts } from '../../../node/host/tranche-work.ts'
import { openLanes } from '../../../node/loop/lanes.ts'
import { perform, type PerformParts } from '../../../node/perform.ts'
import { openJobsSpace } from '../../../node/staging/jobs-space.ts'
import { openWorkspace } from '../../../node/staging/workspace.ts'
import { openCounters } from '../../../node/system/counters.ts'
import type { Logger } from '../../../node/system/logger.ts'
import type { ContractId, TrancheId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { MiB, openSite, plant, wireTo } from '../staging/sites.ts'
import { snapshot } from '../staging/snapshot.ts'

const t = suite('staging and cleanup of tranches at a host')

t('a rescheduled task survives the cleanup of its first attempt', async (ctx) => {
  const { store, workspace } = await openSite(ctx)
  const contract = 'c0'.repeat(8) as ContractId
  const [first, second] = ['a1'.repeat(8), 'b2'.repeat(8)] as [TrancheId, TrancheId]
  const tranche = (id: TrancheId): object => ({
    id,
    contract,
    home: 'home.example',
    tasks: [[3, 3]],
    phase: 'staging',
  })
  const document = { inputs: '', script: '#!/bin/sh\n', args: [], environment: [] }
  const tables = new Map<string, Map<string, unknown>>([
    [
      'hostTranches',
      new Map([
        [first, tranche(first)],
        [second, tranche(second)],
      ]),
    ],
    ['hostContracts', new Map([[contract, { id: contract }]])],
    ['hostJobs', new Map([[contract, { document }]])],
  ]) as Tables
  const happened: string[] = []
  const parts = {
    site: 'host.example',
    loop: { tables, push: ({ kind }: { kind: string }) => happened.push(kind) },
    driver: { forget: () => Promise.resolve() },
    store,
    workspace,
    data: { release: () => Promise.resolve(), cache: { release: () => Promise.resolve() } },
    logger: { warn: (text: string) => happened.push(text) } as unknown as Logger,
  } as unknown as HostParts
  const signal = new AbortController().signal
  await stageTranche(parts, first, signal)
  await stageTranche(parts, second, signal)
  await removeTranche(parts, first)
  assert.equal(happened, ['trancheStaged', 'trancheStaged', 'trancheRemoved'])
  const script = join(workspace.directory(second, 3), '.gridnode', 'script')
  assert.ok(existsSync(script), 'the second attempt still has its directory')
  assert.match(readFileSync(script, 'utf8'), /^#!/)
})

t(
  'a tranche that ends while its inputs are being transferred leaves no files behind',
  async (ctx) => {
    const [from, here] = [await openSite(ctx), await openSite(ctx)]
    const base = ctx.tmp()
    plant(base, { input: 'of some length' })
    const { treeHash } = await snapshot({
      store: from.store,
      owner: 'job',
      base,
      inputs: [{ from: '.' }],
      bytesMax: MiB,
    })
    const [id, contract] = ['a1'.repeat(8) as TrancheId, 'c0'.repeat(8) as ContractId]
    const document = {
      inputs: treeHash,
      inputs_bytes: MiB,
      script: '#!/bin/sh\n',
      args: [],
      environment: [],
    }
    const tranche = { id, contract, home: 'home.example', tasks: [[1, 2]], phase: 'staging' }
    const tables = new Map<string, Map<string, unknown>>([
      ['hostTranches', new Map([[id, tranche]])],
      ['hostContracts', new Map([[contract, { id: contract }]])],
      ['hostJobs', new Map([[contract, { document }]])],
    ]) as Tables
    const happened: string[] = []
    let isAsked = false
    let answer = (): void => undefined
    const answered = new Promise<void>((resolve) => (answer = resolve))
    const wire = wireTo(from.store, { before: () => ((isAsked = true), answered) })
    const record = (text: string, fields: object) => happened.push(`${text}: ${inspect(fields)}`)
    const logger = { warn: record, error: record } as unknown as Logger
    const host = {
      site: 'host.example',
      loop: { tables, push: ({ kind }: { kind: string }) => happened.push(kind) },
      driver: { forget: () => Promise.resolve() },
      network: {
        prepare: () => undefined,
        fetch: (_from: string, header: string, signal: AbortSignal, bytes: number) =>
          wire.fetch(header, signal, bytes),
      },
      store: here.store,
      inbox: openInbox(here.store, openCounters()),
      workspace: here.workspace,
      data: { release: () => Promise.resolve() },
      logger,
    } as unknown as HostParts
    const [lanes, removals] = [openLanes(2, logger), openRemovals(openLanes(2, logger))]
    const pieces: Promise<void>[] = []
    const staging: typeof lanes = {
      ...lanes,
      run: (name, work, peer) =>
        lanes.run(
          name,
          (signal) => {
            const piece = work(signal)
            pieces.push(piece)
            return piece
          },
          peer,
        ),
    }
    const [collecting, remote] = [openLanes(2, logger), openLanes(2, logger)]
    const parts = { host, staging, removals, collecting, remote } as unknown as PerformParts
    perform(parts, { kind: 'stageTranche', tranche: id })
    await eventually(() => isAsked)
    perform(parts, { kind: 'removeTranche', tranche: id, contract })
    for (let turns = 0; turns < 20; turns++) await new Promise((resolve) => setImmediate(resolve))
    answer()
    await Promise.all(pieces)
    await eventually(() => happened.length > 0)
    assert.equal(happened, ['trancheRemoved'])
    assert.equal(readdirSync(join(here.directory, 'jobs')), [])
    assert.equal(await here.store.owners(), [])
  },
)

t(
  '[CLAIM-7] a backlog of directory removals delays staging only for the home that caused it',
  async () => {
    for (const tasks of [1, backlogTasksMax / 2]) {
      const logger = { error: () => undefined } as unknown as Logger
      const removals = openRemovals(openLanes(2, logger))
      const count = backlogTasksMax / Math.max(tasks, trancheTasksMin)
      const disk = Promise.withResolvers<void>()
      const remove = (id: number): void =>
        removals.run({ id: String(id), home: 'a', tasks }, () => disk.promise)
      const started: string[] = []
      const admit = (home: string, id: string): void =>
        removals.admit(home, id, () => started.push(id))
      // A repeated request counts once.
      for (let id = 1; id < count; id++) [id, id].forEach(remove)
      admit('a', 'below the limit')
      remove(count)
      admit('a', 'at the limit')
      admit('b', 'of another home')
      assert.equal(started, ['below the limit', 'of another home'])
      if (tasks === 1) disk.resolve()
      else disk.reject(new Error('the disk has failed'))
      await eventually(() => started.includes('at the limit'))
    }
  },
)

t(
  '[RUN-9] a full or faulty job directory makes the host refuse a tranche with a retry-later reason',
  async (ctx) => {
    const { store } = await openSite(ctx)
    const [spool, freeBytesMin] = [ctx.tmp(), Number.MAX_SAFE_INTEGER]
    const workspace = await openWorkspace({ spool, store, freeBytesMin })
    ctx.after(() => workspace.close())
    const [id, contract] = ['a1'.repeat(8) as TrancheId, 'c0'.repeat(8) as ContractId]
    const document = { inputs: '', script: '#!/bin/sh\n', args: [], environment: [] }
    const tables = new Map<string, Map<string, unknown>>([
      ['hostTranches', new Map([[id, { id, contract, home: 'home.example', tasks: [[1, 1]] }]])],
      ['hostContracts', new Map([[contract, { id: contract }]])],
      ['hostJobs', new Map([[contract, { document }]])],
    ]) as Tables
    const refusalWith = async (jobsSpace: HostParts['jobsSpace']) => {
      const happened: unknown[] = []
      const parts = {
        loop: { tables, push: ({ refusal }: { refusal?: string }) => happened.push(refusal) },
        driver: {},
        store,
        workspace,
        jobsSpace,
        refreshCapacity: () => happened.push('refresh'),
        logger: { warn() {} },
      } as unknown as HostParts
      await stageTranche(parts, id, ctx.signal)
      return happened
    }
    assert.equal(await refusalWith(openJobsSpace(spool, { freeBytesMin })), ['refresh', 'full'])
    const jobsSpace = openJobsSpace(spool, { freeBytesMin: 0 })
    assert.equal([await refusalWith(jobsSpace), readdirSync(spool)], [[undefined], []])

    // Like an exhausted quota, this fails the write but does not show in the free space.
    mkdirSync(join(spool, '.probe'))
    assert.equal((await jobsSpace.check()).fault, undefined)
    assert.equal(await refusalWith(jobsSpace), ['refresh', 'full'])
    assert.match((await jobsSpace.check()).fault ?? '', '(staging.jobs) cannot be written')
    rmdirSync(join(spool, '.probe'))
    assert.equal((await jobsSpace.check()).fault, undefined)
  },
)
