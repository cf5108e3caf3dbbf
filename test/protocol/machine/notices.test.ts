// Tests notifications to owners: there is one per job and kind, and it is kept until it is
// delivered.

import type { JobId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { changeJob } from '../../../protocol/machine/home/records.ts'
import { noteJobChange, noteJobStart } from '../../../protocol/machine/home/users/notices.ts'
import { countOwnWork } from '../../../protocol/machine/ledger/usage-months.ts'
import type { EventOf } from '../../../protocol/machine/model/events.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { Turn } from '../../../protocol/machine/model/turn.ts'
import { noticeKinds, type NoticeKind } from '../../../protocol/rules/jobs/constraints.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { assert, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import {
  carry,
  federation,
  dispatch,
  hostTranches,
  pass,
  restart,
  startMs,
  view,
  within,
  type Site,
  type World,
} from './pair.ts'

const t = suite('job notifications')
type TaskStatus = EventOf<'tasksObserved'>['tasks'][number]['status']

/** Submits a job whose owner requests every kind of notification. */
function submitted(
  notifiesOwners = true,
  cores = 1,
  begin_ms = 0,
): readonly [World, Site, SignedJob] {
  const [world, home] = federation(1) as [World, Site]
  home.self = { ...home.self, notifiesOwners }
  const job = jobWith({
    inputs: '',
    inputs_bytes: 0,
    tasks: '1-4',
    array: 1,
    start_within_seconds: 604_800,
    cores,
    begin_ms,
  })
  const change = { notify: noticeKinds, notify_to: 'ada@uni.example' }
  dispatch(world, home, {
    kind: 'jobSubmitted',
    request: 'r',
    job,
    alter: {
      verb: 'alter',
      job: job.id,
      user: 'ada',
      key: job.document.key,
      home: home.name,
      via: home.name,
      at: 0,
      nonce: '0'.repeat(32),
      change,
    },
  })
  return [world, home, job]
}

function kept(home: Site): string[] {
  return [...view(home).entries('notices')].map(([key]) => key).toSorted()
}

t("[JOB-14] a job's end queues one notification, which is retained until it is delivered", () => {
  const [world, home, { id }] = submitted()
  assert.equal(kept(home), [])
  const effects = dispatch(world, home, { kind: 'cancelRequested', request: 'r', job: id })
  assert.equal(kept(home), [`end/${id}`])
  assert.ok(effects.some(({ kind }) => kind === 'deliverNotices'))
  const { epochMs, ...rest } = view(home).get('notices', `end/${id}`)!
  assert.equal(
    [rest.kind, 'to' in rest && rest.to, 'state' in rest && rest.state],
    ['end', 'ada@uni.example', 'cancelled'],
  )
  const given = { kind: 'noticeDelivered', key: `end/${id}`, taken: true } as const
  dispatch(world, home, { ...given, epochMs: epochMs - 1 })
  assert.equal(kept(home), [`end/${id}`])
  dispatch(world, home, { ...given, epochMs })
  assert.equal(kept(home), [])
  dispatch(world, home, { ...given, epochMs })
})

t("[JOB-14] an owner's default notifications apply unless the job specifies others", () => {
  const usual = { notify: ['end'], notify_to: 'ada@uni.example' } as const
  const told = (change?: object): readonly unknown[] => {
    const [world, home] = federation(1) as [World, Site]
    home.self = { ...home.self, notifiesOwners: true }
    const job = jobWith({ inputs: '', inputs_bytes: 0 })
    const alter =
      change &&
      ({
        verb: 'alter',
        job: job.id,
        user: 'ada',
        key: job.document.key,
        home: home.name,
        via: home.name,
        at: 0,
        nonce: '0'.repeat(32),
        change,
      } as const)
    dispatch(world, home, {
      kind: 'jobSubmitted',
      request: 'r',
      job,
      usual,
      ...(alter && { alter }),
    })
    dispatch(world, home, { kind: 'cancelRequested', request: 'r', job: job.id })
    return [...view(home).entries('notices')].map(([, one]) => 'to' in one && one.to)
  }
  assert.equal(told(), ['ada@uni.example'])
  assert.equal(told({ notify_to: 'lab@uni.example' }), ['lab@uni.example'])
  assert.equal(told({ notify: [] }), [])
})

t(
  'the first task failure and the near exhaustion of the budget each cause one notification',
  () => {
    const [, home, { id }] = submitted()
    const changes = (before: Partial<Job>, after: Partial<Job>): string[] => {
      const draft = view(home)
      const turn = { view: draft, self: home.self, now: 1, effects: [] } as unknown as Turn
      const job = draft.get('jobs', id)!
      noteJobChange(turn, { ...job, ...before }, { ...job, ...after })
      return [...draft.entries('notices')].map(([key]) => key.split('/')[0]!)
    }
    const { budget } = view(home).get('jobNotes', id as JobId)!.document
    const [part, most] = [microcredits(budget / 2n), microcredits(budget - 1n)]
    assert.equal(changes({ failed: 0 }, { failed: 3 }), ['fail'])
    assert.equal(changes({ failed: 3 }, { failed: 4 }), [])
    assert.equal(changes({ spent: part }, { spent: most }), ['budget'])
    assert.equal(changes({ spent: most }, { spent: budget }), [])
  },
)

t('a job sends one start notification, however many tasks start', () => {
  const [world, home, { id }] = submitted()
  const start = (): string[] => {
    within(world, home, (turn) => noteJobStart(turn, id as JobId))
    return kept(home)
  }
  assert.equal(start(), [`start/${id}`])
  const { epochMs } = view(home).get('notices', `start/${id}`)!
  dispatch(world, home, { kind: 'noticeDelivered', key: `start/${id}`, taken: true, epochMs })
  assert.equal(start(), [])
})

t(
  'a task too short to be observed sends a start notification, but one that never ran does not',
  () => {
    const toldAfter = (startedEpochMs: number): string[] => {
      const [world, home, { id }] = submitted()
      for (let attempt = 0; attempt < 5; attempt++) {
        pass(world, 120_000)
        const { id: tranche, tasks } = hostTranches(home).at(-1)!
        dispatch(world, home, { kind: 'trancheStaged', tranche })
        dispatch(world, home, { kind: 'trancheSubmitted', tranche, localId: '1' })
        const status = {
          kind: 'ended',
          how: 'lost',
          exitCode: -1,
          startedEpochMs,
          endedEpochMs: startedEpochMs && startedEpochMs + 1,
        } as const
        dispatch(world, home, {
          kind: 'tasksObserved',
          tasks: Array.from(rangesValues(tasks), (task) => ({ tranche, task, status })),
        })
        carry(world)
      }
      assert.equal(view(home).get('jobs', id as JobId)?.failed, 4)
      return kept(home).map((key) => key.split('/')[0]!)
    }
    assert.equal(toldAfter(0), ['end', 'fail'])
    assert.equal(toldAfter(startMs), ['end', 'fail', 'start'])
  },
)

t('a job that cannot be placed for an hour causes one notification, with the reason', () => {
  const [world, home, { id }] = submitted(true, 999)
  const hourMs = 3_600_000
  const later = (milliseconds: number): void => {
    world.nowMs += milliseconds
    pass(world, 1_000)
  }
  later(hourMs - 60_000)
  assert.equal(kept(home), [])
  later(120_000)
  assert.equal(kept(home), [`stuck/${id}`])
  const notice = view(home).get('notices', `stuck/${id}`)!
  assert.equal('detail' in notice && notice.detail, view(home).get('jobs', id)!.note)
  dispatch(world, home, {
    kind: 'noticeDelivered',
    key: `stuck/${id}`,
    taken: true,
    epochMs: notice.epochMs,
  })
  later(2 * hourMs)
  assert.equal(kept(home), [])
})

t('the one-hour timer for a stuck-job notification starts when the job becomes eligible', () => {
  const minuteMs = 60_000
  const [world, home, { id }] = submitted(true, 999, startMs + 59 * minuteMs)
  const after = (minutes: number): string[] => {
    world.nowMs = startMs + minutes * minuteMs
    pass(world, 1_000)
    return kept(home)
  }
  assert.equal([58, 59, 61, 118].flatMap(after), [])
  assert.equal(after(120), [`stuck/${id}`])
})

t(
  'the timer for a stuck-job notification restarts when a placed job is left without any host',
  () => {
    const [world, home, { id }] = submitted()
    const dueAfter = (minutes: number, change: Partial<Job>): number | undefined => {
      world.nowMs = startMs + minutes * 60_000
      within(world, home, (turn) => changeJob(turn, id as JobId, change))
      const due = view(home).get('timers', `stuck/${id}`)
      return due && (due - startMs) / 60_000
    }
    assert.equal(dueAfter(2, { note: 'no site has 1 core free' }), 60)
    assert.equal(dueAfter(3, { waiting: [[2, 4]] }), undefined)
    assert.equal(dueAfter(59, { waiting: [[1, 4]] }), 119)
  },
)

/** Submits a job of one task and 100 seconds that requests these notifications. */
function notifying(
  world: World,
  home: Site,
  notify: readonly NoticeKind[],
  change: Partial<JobDocument> = {},
): JobId {
  const job = jobWith({ inputs: '', inputs_bytes: 0, walltime_seconds: 100, ...change })
  dispatch(world, home, { kind: 'jobSubmitted', request: 'r', job, usual: { notify } })
  carry(world)
  return job.id
}

/** Reports the status for the task that was placed last. */
function observe(world: World, home: Site, status: TaskStatus): void {
  const {
    id: tranche,
    tasks: [[task] = [0]],
  } = hostTranches(home).at(-1)!
  dispatch(world, home, { kind: 'trancheStaged', tranche })
  dispatch(world, home, { kind: 'trancheSubmitted', tranche, localId: '1' })
  dispatch(world, home, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
  carry(world)
}

t(
  '[JOB-14] a job that ends without running sends a failure notification, unless its owner cancelled it',
  () => {
    const [world, home] = federation(1) as [World, Site]
    const expiring = notifying(world, home, ['fail'], { cores: 999, start_within_seconds: 60 })
    const parent = notifying(world, home, ['fail'], { cores: 998, start_within_seconds: 604_800 })
    const child = notifying(world, home, ['fail'], {
      after: [{ kind: 'afterok', job: parent, delay_seconds: 0 }],
    })
    dispatch(world, home, { kind: 'cancelRequested', request: 'r', job: parent })
    pass(world, 200_000)
    assert.equal(kept(home), [`fail/${expiring}`, `fail/${child}`].toSorted())
    const notice = view(home).get('notices', `fail/${child}`)!
    assert.match('detail' in notice ? notice.detail : '', 'afterok:100000002 ')
  },
)

t(
  "[JOB-14] the 50% and 90% walltime notifications are sent once each, timed from the task's start",
  () => {
    const [world, home] = federation(1) as [World, Site]
    const id = notifying(world, home, ['walltime-50', 'walltime-90'])
    pass(world, 10_000)
    observe(world, home, { kind: 'running', startedEpochMs: world.nowMs })
    const after = (seconds: number): string[] => {
      pass(world, seconds * 1_000)
      return kept(home)
    }
    assert.equal(after(45), [])
    assert.equal(after(10), [`walltime-50/${id}`])
    assert.equal(after(30), [`walltime-50/${id}`])
    assert.equal(after(10), [`walltime-50/${id}`, `walltime-90/${id}`])
    assert.equal(view(home).get('timers', `walltime/${id}`), undefined)
  },
)

t('a site that sends no notifications rejects a job that requests them', () => {
  const [, home, { id }] = submitted(false)
  assert.equal(view(home).get('jobs', id), undefined)
})

t(
  '[ALLOW-7] a user who nears the spending allocation is notified once per period, not once per job',
  () => {
    const [
      world,
      home,
      {
        id,
        document: { user },
      },
    ] = submitted()
    const gets = microcredits(100n)
    const everybody = { gets, period: 'month', beyond: 'stop', over: microcredits(0n) } as const
    home.self = { ...home.self, people: { everybody, people: new Map(), projects: new Map() } }
    const key = `budget/allowance//${user}`
    const spend = (amount: bigint): string[] => {
      within(world, home, (turn) => {
        countOwnWork(turn, id as JobId, microcredits(amount))
        changeJob(turn, id as JobId, {})
      })
      return kept(home).filter((one) => one.startsWith('budget/'))
    }
    assert.equal(spend(89n), [])
    assert.equal(spend(1n), [key])
    const notice = view(home).get('notices', key)!
    assert.equal('allowance' in notice && notice.allowance, {
      name: user,
      spent: 90n,
      gets: 100n,
      until: '2025-06',
    })
    const { epochMs } = notice
    dispatch(world, home, { kind: 'noticeDelivered', key, taken: true, epochMs })
    restart(world, home)
    assert.equal(spend(5n), [])
    world.nowMs += 31 * 86_400_000
    assert.equal([spend(50n), spend(45n)], [[], [key]])
    assert.equal([...view(home).entries('allowancesTold')], [[`/${user}`, '2025-07 100 ']])
  },
)
