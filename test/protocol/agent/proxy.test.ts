// Tests the step for a proxy with every stored record, and with the faults that the
// simulator has found. The simulator covers the rest.

import { outcomeText } from '../../../protocol/agent/proxy-comments.ts'
import { proxyStateOf, released, type Forwarded } from '../../../protocol/agent/proxy-record.ts'
import type {
  ProxyAction,
  ProxyObservation,
  ProxyOutcome,
  Run,
  SeenJob,
  SeenProxy,
} from '../../../protocol/agent/proxy-types.ts'
import { proxyStep } from '../../../protocol/agent/proxy.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the step for a proxy')
const now = 1_750_000_000_000
const start = { partition: 'grid-proxy', minutes: 10, mayRequeue: true, restarts: 0 }
const awaiting: Forwarded = { ...start, pid: 7, digest: 'd' }
const away: Forwarded = { ...awaiting, job: 'j' }
const delivered: Forwarded = { ...away, deliveredEpochMs: now - 1_000 }
const running: SeenJob = {
  ...start,
  state: 'running',
  isOnProxyNodes: true,
  startEpochMs: now - 60_000,
  isHeld: false,
  isArrayTask: false,
}
const proxy: SeenProxy = {
  pid: 7,
  isAlive: true,
  isDone: false,
  isRerun: false,
  empty: [],
  claimant: 'agent',
  signals: [],
}
const active: Run = {
  state: 'active',
  note: '',
  task: { state: 'running', site: 'b', startedEpochMs: 1 },
}
const ended: Run = { ...active, endedEpochMs: 2, task: { ...active.task!, state: 'done' } }

/** Makes one pass, in which no action is refused. */
function pass(stored: Forwarded | undefined, job: SeenJob, given: Partial<ProxyObservation> = {}) {
  const seen = {
    proxy,
    run: active,
    isCopiedBack: true,
    copiedTasks: 0,
    recordDirectory: '/state',
    provisionalDirectory: undefined,
    hasGrant: true,
    hasLaunch: true,
    activeMs: 0,
    ...given,
  }
  const outcome: ProxyOutcome = { job, digest: 'd', bootEpochMs: now - 600_000 }
  const actions: ProxyAction[] = []
  let step = proxyStep(31, { stored }, seen, now)
  while (typeof step.next !== 'string') {
    assert.ok(actions.push(step.next) < 20)
    step = proxyStep(31, step.record, { ...seen, outcome }, now)
  }
  return { actions, kinds: actions.map(({ kind }) => kind).join(' '), stored: step.record.stored }
}

t('every stored record is continued, and gains no other field', () => {
  const optional: Partial<Forwarded>[] = [
    { job: 'j', signal: 'B:USR1@40' },
    { extendedMinutes: 12 },
    { emptied: ['stdout'], releases: 1 },
    { returning: { why: 'it needed a file', isTemporary: false } },
    { deliveredEpochMs: now - 30_000 },
    { outcome: { code: 7, text: 'ran', isNoted: false } },
    { isDone: true },
    { isDone: false },
  ]
  const fields = new Set([awaiting, ...optional].flatMap((one) => Object.keys(one)))
  const states = new Set<string>()
  const records = optional.reduce<Forwarded[]>(
    (all, fields) => all.flatMap((one) => [one, { ...one, ...fields }]),
    [awaiting],
  )
  for (const record of records) {
    states.add(proxyStateOf(record).kind)
    for (const state of ['pending', 'running', 'completing', 'ended'] as const)
      for (const found of [undefined, proxy, { ...proxy, pid: 8 }])
        for (const run of record.job ? [undefined, null, active, ended] : [undefined]) {
          const { stored = {} } = pass(record, { ...running, state }, { proxy: found, run })
          assert.ok(Object.keys(stored).every((key) => fields.has(key)))
        }
  }
  assert.equal([fields.size, states.size], [15, 5])
  assert.equal(pass(away, running).stored, away)
})

t('[FORWARD-8] a proxy is killed if its job is requeued, and exits if its job has ended', () => {
  const completing = { ...running, state: 'completing' } as const
  assert.equal(pass(away, { ...completing, restarts: 1 }).kinds, 'observe comment kill')
  assert.equal(pass(away, completing).kinds, 'observe cancelRun copyBack comment end remove')
  assert.equal(
    pass({ ...away, returning: { why: 'x' } }, running).kinds,
    'observe withdraw cause return note kill remove',
  )
})

t('[FORWARD-8] a finished job runs again after a requeue, but not after a lost start', () => {
  const next = { proxy: { ...proxy, pid: 8, isRerun: true }, run: ended }
  assert.equal(pass(delivered, running, next).actions.at(-1), { kind: 'end', code: 0 })
  const { stored } = pass(delivered, { ...running, restarts: 1 }, next)
  assert.equal(proxyStateOf(stored).kind, 'awaiting')
})

t('[FORWARD-6] the time limit is extended during a return, and again for the next proxy', () => {
  const late = { ...running, startEpochMs: now - 580_000 }
  const extension = { kind: 'extend', minutes: 12 }
  const returning = { ...awaiting, returning: { why: 'x' } }
  assert.equal(pass(returning, late, { run: undefined }).actions[1], extension)
  const next = { proxy: { ...proxy, pid: 8 } }
  assert.equal(pass({ ...away, extendedMinutes: 12 }, late, next).actions[2], extension)
})

t('[FORWARD-8] the run of a held job is withdrawn once the service has revoked its grant', () => {
  const held = { ...running, state: 'pending', restarts: 1, isHeld: true } as const
  const { actions, stored } = pass(away, held, { proxy: undefined, hasGrant: false })
  assert.equal(
    [actions[1], stored],
    [{ kind: 'withdraw', job: 'j', why: 'it was held in Slurm' }, undefined],
  )
})

t('[FORWARD-3] the final comment follows a phase that the same pass has shown', () => {
  const phases: string[] = []
  let record: Parameters<typeof proxyStep>[1] = { stored: away }
  for (const activeMs of [0, 60_000]) {
    for (let outcome: ProxyOutcome | undefined; ; outcome = { job: running, digest: 'd' }) {
      const isCopiedBack = phases.length > 0
      const files = {
        isCopiedBack,
        copiedTasks: 0,
        recordDirectory: '',
        provisionalDirectory: undefined,
      }
      const seen = { proxy, run: ended, hasGrant: true, hasLaunch: true, activeMs, outcome }
      const step = proxyStep(31, record, { ...seen, ...files }, now)
      record = step.record
      if (typeof step.next === 'string') break
      if (step.next.kind === 'comment') phases.push(step.next.phase)
    }
  }
  assert.match(phases.join('|'), /^copying results from b\|ran at b /)
})

t(
  '[FORWARD-8] a requeue repeats a delivered job unless a restart may have undone its start',
  () => {
    const requeued: SeenJob = { ...running, state: 'pending', restarts: 1 }
    const isRepeated = (bootAgeMs: number, startAgeMs: number): boolean => {
      const stored = { ...delivered, isDone: true }
      const record = { stored, job: requeued, deliveryStartEpochMs: now - startAgeMs }
      const outcome = { job: requeued, bootEpochMs: now - bootAgeMs }
      const seen = { proxy: { ...proxy, isAlive: false }, hasGrant: true, activeMs: 0, outcome }
      const pending = { kind: 'readBoot' } as const
      return !proxyStep(31, { ...record, pending }, seen as never, now).record.stored
    }
    assert.equal(
      [isRepeated(5_000, 8_000), isRepeated(5_000, 3_000), isRepeated(60_000, 90_000)],
      [false, true, true],
    )
  },
)

const once = { ...away, mayRequeue: false }
const endOf = ({ actions }: ReturnType<typeof pass>) => actions.find(({ kind }) => kind === 'end')
const failed = { kind: 'end', code: 79 }

t('[FORWARD-14] a job that may have started returns only if Slurm may requeue it', () => {
  const unplaced: Run = { ...ended, task: undefined }
  const returned = (run: Run): Run => ({ ...run, proxy: { id: '31', returnedBecause: 'x' } })
  const cleared = { ...running, mayRequeue: false }
  for (const run of [null, returned(ended)]) {
    assert.equal(endOf(pass(once, running, { run })), failed)
    assert.equal(endOf(pass(away, cleared, { run })), failed)
    assert.ok(pass(away, running, { run }).stored?.returning)
  }
  for (const run of [unplaced, returned(unplaced)])
    assert.ok(pass(once, cleared, { run }).stored?.returning)
})

t('[FORWARD-14] a delivered job keeps its outcome if the daemon loses it', () => {
  const exited: Run = { ...ended, task: { ...ended.task!, state: 'failed', exitCode: 7 } }
  for (const [run, code] of [
    [ended, 0],
    [exited, 7],
  ] as const) {
    const { stored } = pass(away, running, { run })
    assert.equal(endOf(pass(stored, running, { run: null })), { kind: 'end', code })
    // Slurm has emptied the output for the next proxy, and nothing can restore it.
    const next = { ...proxy, pid: 8, empty: ['stdout'] } as const
    const again = pass(stored, running, { run: null, proxy: next })
    assert.equal(endOf(again), { kind: 'end', code: code || 79 })
  }
})

t(
  '[FORWARD-14] a lost job runs again only if its record shows that no results are in place',
  () => {
    for (const copiedTasks of [1, undefined])
      assert.equal(endOf(pass(away, running, { run: null, copiedTasks })), failed)
  },
)

t('[COMMIT-6] a lost record of the copy-back is replaced, and the proxy waits for that', () => {
  const seen = { run: ended, isCopiedBack: false, copiedTasks: undefined }
  assert.equal(pass(away, running, seen).kinds, 'observe replaceRecord')
})

t('[FORWARD-14] a job that has left fails if the record of its proxy is lost', () => {
  const result = pass(undefined, running, { run: undefined })
  assert.equal([endOf(result), result.stored], [failed, undefined])
  assert.match(JSON.stringify(result.actions), /\/state is missing.*gridnode fetch 31/)
})

t('[FORWARD-8] the run is withdrawn if the job runs at home while its proxy lives', () => {
  const result = pass(away, { ...running, isOnProxyNodes: false }, { run: ended })
  assert.equal([result.actions[1]?.kind, endOf(result)], ['withdraw', { kind: 'end' }])
})

t('[FORWARD-4] a proxy waits another minute after the hand-over has released its claim', () => {
  const seen = { proxy, run: undefined, hasGrant: true, hasLaunch: true }
  const returnsAt = (stored: Forwarded, activeMs: number): boolean => {
    const before = { stored: awaiting, job: running }
    const first = { ...seen, activeMs: 0, outcome: { job: running } } as never
    const { record } = proxyStep(
      31,
      { ...before, pending: { kind: 'observe', at: '' } },
      first,
      now,
    )
    const pending = { kind: 'observe', at: '' } as const
    const later = { ...seen, activeMs, outcome: { job: running } } as never
    return !!proxyStep(31, { ...record, stored, pending }, later, now).record.stored?.returning
  }
  assert.equal([returnsAt(awaiting, 61_000), returnsAt(released(away), 61_000)], [true, false])
})

t('[FORWARD-3] the comment says that a job has exceeded its memory', () => {
  const task = { site: 'b', startedEpochMs: 1_000, endedEpochMs: 3_000, reason: 'memory' }
  assert.match(outcomeText(task as never), /^OUT_OF_MEMORY, ran at b for 2s/)
})
