// Tests the checkpoints of interrupted tasks in the state machine, and the tree that a host builds.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { abandonHost } from '../../../protocol/machine/home/reports.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { checkpointOf } from '../../../protocol/rules/jobs/checkpoint.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  restart,
  meet,
  takeAll,
  view,
  within,
  type Site,
} from './pair.ts'

const t = suite('checkpoints of interrupted tasks')
const tree = sha256Hex('checkpoint')

function open(fields: Partial<JobDocument> = {}, checkpoint = ['state']) {
  const [world, ...sites] = federation(2)
  const [home, host] = sites as [Site, Site]
  const job = jobWith({ inputs: '', inputs_bytes: 0, inherits: 1, sites: [host.name], ...fields })
  const { user, key, nonce } = job.document
  const route = { home: home.name, via: home.name, at: 0, nonce }
  const alter = { verb: 'alter', job: job.id, user, key, ...route, change: { checkpoint } } as const
  const response = JSON.stringify(
    dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job, alter }).find(
      ({ kind }) => kind === 'answer',
    ),
  )
  carry(world)
  const next = () => {
    for (let tries = 0; tries < 100; tries++) {
      const staging = hostTranches(host).find(({ phase }) => phase === 'staging')
      if (staging) return staging
      pass(world, 5_000)
    }
    throw new Error('the task was not placed again')
  }
  /** Runs the next attempt until the site ends it. Returns whether the host collects files. */
  function interrupt(how: 'stopped' | 'lost', ranMs = 1_000) {
    const ids = { tranche: next().id, task: 0 }
    dispatch(world, host, { kind: 'trancheStaged', ...ids })
    dispatch(world, host, { kind: 'trancheSubmitted', ...ids, localId: '1' })
    const startedEpochMs = world.nowMs
    const running = { kind: 'running', startedEpochMs } as const
    dispatch(world, host, { kind: 'tasksObserved', tasks: [{ ...ids, status: running }] })
    carry(world)
    pass(world, ranMs)
    const status = {
      kind: 'ended',
      how,
      exitCode: -1,
      startedEpochMs,
      endedEpochMs: world.nowMs,
    } as const
    const effects = dispatch(world, host, { kind: 'tasksObserved', tasks: [{ ...ids, status }] })
    return { ids, collects: effects.some(({ kind }) => kind === 'collectTask') }
  }
  function save(ids: ReturnType<typeof interrupt>['ids'], more = {}): void {
    dispatch(world, host, {
      kind: 'taskCollected',
      ...ids,
      tree,
      treeBytes: 1,
      missing: [],
      ...more,
    })
    carry(world)
  }
  const record = () => view(home).get('jobs', job.id)!
  const task = () => view(home).get('homeTasks', taskKey(job.id, 0))!
  const lost = () => {
    const { count, last } = record().lostCheckpoints ?? {}
    return [count, last?.reason, last?.next]
  }
  return { world, home, host, response, next, interrupt, save, record, task, lost }
}

t(
  "[RUN-14] a stop with a saved checkpoint does not use up a task's retries, even if the home restarts",
  () => {
    const { world, home, host, next, interrupt, save, record } = open()
    for (let run = 1; run <= limits.taskAttempts + 1; run++) {
      save(interrupt('stopped').ids)
      home.effects.length = 0
      restart(world, home)
      meet(world, home, host)
      takeAll(world, home)
      assert.equal([next().restarts, next().inputs?.tree], [run, tree])
    }
    assert.equal([record().failed, record().lostCheckpoints], [0, undefined])
    assert.ok(record().spent > 0n)
  },
)

t('[RUN-14] a lost task keeps its checkpoint and is not charged, but uses up one retry', () => {
  const { world, home, next, interrupt, save, record, task } = open()
  for (const ranMs of [0, 1_000]) {
    const { ids, collects } = interrupt('lost', ranMs)
    assert.ok(collects)
    save(ids)
    takeAll(world, home)
  }
  assert.equal([next().restarts, task().attempts, record().spent], [2, 3, 0n])
})

t(
  "[RUN-14] a lost task's tranche is settled whether or not its checkpoint reaches the home",
  () => {
    for (const arrives of [true, false]) {
      const { world, home, interrupt, save, record } = open()
      const { ids } = interrupt('lost')
      save(ids)
      const state = () => view(home).get('homeTranches', ids.tranche)?.state.kind ?? 'settled'
      assert.equal(state(), 'live')
      // The acknowledgment is lost.
      if (arrives) takeAll(world, home, () => true)
      for (let tries = 0; !arrives && tries < 12; tries++) {
        dispatch(world, home, { kind: 'resultFailed', job: record().id, ...ids, detail: 'EIO' })
      }
      home.out.length = 0
      pass(world, 31_000)
      assert.equal([state(), record().lostCheckpoints?.count], ['settled', arrives ? undefined : 1])
    }
  },
)

t('[RUN-15] the job records each interrupted run whose checkpoint is missing or incomplete', () => {
  const { world, home, host, next, interrupt, save, lost } = open()
  // The host ignores the patterns.
  const { checkpoint: _, ...plain } = next()
  host.tables.get('hostTranches')!.set(plain.id, plain)
  assert.equal(interrupt('stopped').collects, false)
  carry(world)
  assert.equal([lost(), next().restarts], [[1, 'not_returned', 'none'], 0])

  const unreturned = { count: 1, files: [{ path: 'state/socket', reason: 'special' }] }
  save(interrupt('stopped').ids, { unreturned })
  takeAll(world, home)
  assert.equal([lost(), next().restarts], [[2, 'incomplete', 'partial'], 1])

  dispatch(world, host, { kind: 'taskCollectFailed', ...interrupt('stopped').ids, detail: 'EIO' })
  carry(world)
  assert.equal([lost(), next().restarts], [[3, 'not_returned', 'earlier'], 1])

  // The host disappears before the home has fetched the tree.
  save(interrupt('stopped').ids, { tree: sha256Hex('never fetched') })
  pass(world, 300_000, () => true)
  assert.equal(lost(), [3, 'not_returned', 'earlier'])
  // The run counts as lost once it can no longer be adopted.
  within(world, home, (turn) => abandonHost(turn, host.name))
  assert.equal(lost(), [4, 'not_returned', 'earlier'])
})

t('[RUN-14] a job whose checkpoint file patterns cannot take effect is rejected', () => {
  assert.match(open({ rerun: 0 }).response, 'not rerunnable')
  assert.match(open({ inherits: 0 }).response, 'must set inherits')
  assert.match(open({}, ['../state']).response, 'bad_wish')
})

t(
  '[RUN-14] saved checkpoint files replace the matching inputs, which are kept if none was saved',
  () => {
    const treeOf = (files: Record<string, string>, directories: string[] = []): Manifest => ({
      files: Object.entries(files).map(([path, text]) => ({
        path,
        executable: 0,
        sizeBytes: text.length,
        chunks: [sha256Hex(text)],
      })),
      directories,
    })
    const patterns = parseOutputPatterns(['state/', 'work/*.ckpt'])
    assert.ok(patterns.ok)
    const inputs = treeOf({ in: 'i', 'state/1': 'one', stdout: 'old', work: 'a file' })
    const after = (saved: Manifest) => {
      const { isNew, manifest } = checkpointOf(patterns.value, { inputs, saved })
      return [isNew, manifest.ok && manifest.value]
    }
    assert.equal(after(treeOf({ 'state/2': 'two', stdout: 'new', 'work/a.ckpt': 'a' })), [
      true,
      treeOf({ in: 'i', 'state/2': 'two', stdout: 'new', 'work/a.ckpt': 'a' }),
    ])
    const kept = [false, treeOf({ in: 'i', 'state/1': 'one', stdout: 'new', work: 'a file' })]
    assert.equal(after(treeOf({ stdout: 'new' }, ['state'])), kept)
    assert.equal(after(treeOf({ 'state/1': 'one', stdout: 'new' })), kept)
  },
)
