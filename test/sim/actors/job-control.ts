// Simulates users who control their jobs after submission: job holds, releases, suspensions,
// requeues, moves and more, valid or not, at random times. At the end they release everything. Also
// adds dependencies, which order.ts checks.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { formatRanges, parseRanges, takeRanges } from '../../../protocol/base/ranges.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobAction, JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { sampleReport } from '../../fixtures/copy-back-report.ts'
import { seededRandom, type Random } from '../random.ts'
import { rows, type Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { jobWith } from './users.ts'

const drawn: readonly JobAction[] = [
  'hold',
  'hold',
  'release',
  'release',
  'suspend',
  'suspend',
  'resume',
  'requeue',
  'requeue',
  'move',
  'signal',
  'cancel',
  'alter',
]
/** Milliseconds after the faults end, at which held jobs are released and suspended jobs resume. */
const lettingGoMs = [30_000, 120_000, 600_000, 1_800_000]

export function startVerbs(world: World): void {
  const { profile, time } = world
  for (let index = 0; index < (profile.verbs ?? 0); index++) {
    const random = seededRandom(profile.seed, `verb ${index}`)
    time.after(random.int(profile.minutes * 60_000), () => {
      const known = [...world.jobs.values()].filter(({ answered }) => answered)
      if (known.length === 0) return
      const job = random.pick(known)
      const machine = world.machines.find(({ identity }) => identity.site === job.site)
      if (!machine) return
      askFor(world, machine, job.signed, wishFor(world, machine, job.signed, random))
      const report = { ...sampleReport, tasks: random.int(4) }
      world.ask(machine, {
        times: 1,
        ask: (request) => ({ kind: 'copyBackReported', request, job: job.signed.id, report }),
        answered: ({ kind }) => world.log(`user: copy-back of ${job.signed.id} ${kind}`),
      })
      approveConnection(world, machine, job.signed.id)
    })
  }
}

/** [OUTSIDE-4] The command `connect` travels among the others, and must not affect their order. */
function approveConnection(world: World, machine: Machine, job: JobId): void {
  if (machine.disk.damage() !== undefined) return
  const running = rows(machine, 'homeTasks').find(
    (one) => one.job === job && one.state === 'running',
  )
  if (!running) return
  const update = { checked: { task: running.task, may_connect: 1 } }
  world.ask(machine, {
    times: 1,
    ask: (request) => ({ kind: 'nativeUpdated', request, job, update }),
    answered: ({ kind }) => world.log(`user: connect ${job} ${running.task} ${kind}`),
  })
}

export function letGo(world: World): void {
  const { verbs, waitsPermille, races } = world.profile
  if (!verbs && !waitsPermille && !races) return
  for (const ms of lettingGoMs) {
    world.time.after(ms, () => {
      for (const { site, signed, answered } of world.jobs.values()) {
        const machine = world.machines.find(({ identity }) => identity.site === site)
        if (!machine || !answered) continue
        for (const verb of ['release', 'resume'] as const) askFor(world, machine, signed, { verb })
      }
    })
  }
}

type Wish = Pick<JobRequest, 'verb'> & Partial<JobRequest>

export function askFor(world: World, machine: Machine, job: SignedJob, wish: Wish): void {
  const { site } = machine.identity
  const asked: JobRequest = {
    job: job.id,
    user: job.document.user,
    key: job.document.key,
    home: site,
    via: site,
    at: 0,
    nonce: sha256Hex(JSON.stringify([job.id, world.time.now(), wish])).slice(0, 32),
    ...wish,
  }
  if (wish.verb === 'cancel' && wish.tasks === undefined) return
  world.ask(machine, {
    times: 1_000,
    ask: (request) => ({ kind: 'verbRequested', request, job: job.id, asked }),
    answered: (answer) =>
      world.log(
        `user: ${wish.verb} ${job.id} ${wish.tasks ?? ''} ` +
          `${answer.kind === 'done' || answer.kind === 'refused' ? answer.detail : answer.kind}`,
      ),
  })
}

function wishFor(world: World, machine: Machine, job: SignedJob, random: Random): Wish {
  const verb = random.pick(drawn)
  const all = parseRanges(job.document.tasks, { last: 1_000_000 }) ?? []
  const some = formatRanges(takeRanges(all, random.between(1, 5)).taken)
  const tasks = random.bernoulli(500) || verb === 'cancel' ? { tasks: some } : {}
  if (verb === 'signal') return { verb, signal: 'USR1', ...tasks }
  if (verb === 'alter') {
    const change = random.pick<NonNullable<JobRequest['change']>>([
      { walltime_seconds: random.between(20, 600) },
      { name: 'another' },
      { tasks_at_once: 2 },
      { requirements: '' },
      { priority: 7 },
    ])
    return { verb, change }
  }
  if (verb !== 'move') return { verb, ...tasks }
  const others = world.machines
    .map(({ identity }) => identity.site)
    .filter((site) => site !== machine.identity.site)
  return { verb, sites: random.bernoulli(500) ? [] : [random.pick(others)], ...tasks }
}

/** Returns the job as it is submitted now, possibly with a dependency on an earlier job. */
export function withWait(world: World, machine: Machine, job: SignedJob, index: number): SignedJob {
  const random = seededRandom(world.profile.seed, `wait ${index}`)
  if (!random.bernoulli(world.profile.waitsPermille ?? 0)) return job
  const tables = machine.process?.loop.tables
  const parents = [...(tables?.get('jobs') ?? new Map<string, unknown>()).keys()]
    .filter((id) => world.jobs.get(id as JobId)?.answered)
    .toSorted((a, b) => (a < b ? -1 : 1))
  const wait = waitOf(job, parents as JobId[], random, world)
  // Without dependencies, the job still inherits from its own earlier runs.
  const inherits = random.bernoulli(700) ? { inherits: 1 } : {}
  return jobWith({ ...job.document, ...wait, ...inherits })
}

function waitOf(
  job: SignedJob,
  parents: readonly JobId[],
  random: Random,
  world: World,
): Partial<JobDocument> {
  const kind = random.pick([
    'afterok',
    'afternotok',
    'afterany',
    'after',
    'aftercorr',
    'singleton',
    'begin',
    'hold',
  ])
  if (kind === 'hold') return { hold: 1 }
  if (kind === 'begin') return { begin_ms: world.time.now() + random.between(0, 120_000) }
  if (kind === 'singleton') return { name: 'line', after: [{ kind, job: '', delay_seconds: 0 }] }
  const same = parents.filter(
    (id) =>
      kind !== 'aftercorr' || world.jobs.get(id)!.signed.document.tasks === job.document.tasks,
  )
  if (same.length === 0) return {}
  const of = random.pick(same)
  const delay_seconds = random.pick([0, 0, 30])
  return { after: [{ kind: kind as 'after', job: of, delay_seconds }] }
}
