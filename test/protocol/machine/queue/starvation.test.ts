// Tests that later jobs, narrow or native, cannot keep a job waiting at its home.

import { queueOf, type QueueRules } from '../../../../protocol/rules/jobs/queue.ts'
import { assert, suite } from '../../../harness.ts'
import {
  federation,
  homeTranches,
  hostTranches,
  pass,
  runAll,
  takeAll,
  view,
  within,
  type Site,
  type World,
} from '../pair.ts'
import { fair, observe, placements, rules, setFree, submitAll, submitted } from './busy-sites.ts'

const t = suite('starvation of pending jobs')

const owners = new Map([
  ['cat', 200_000],
  ['bob', 100_000],
])

function sitesWith(change: Partial<QueueRules> = {}) {
  const queues = { ...rules, fairPoints: 0, owners, ...change }
  const [world, home, host] = federation(2, [{ ...fair, queues }])
  return [world, home!, host!] as const
}

/** The site's own long task fills it, so that it has no other load. */
function fill(world: World, site: Site): void {
  submitted(world, site, { user: 'eve', place: 'home', cores: 8, walltime_seconds: 86_400 })
  const [own] = submitAll(world, site)
  observe(world, site, own!, { kind: 'running', startedEpochMs: world.nowMs })
  setFree(world, site, 0)
}

/** Submits jobs to a full host, and returns a function that counts the placements of each. */
function queueUp(requests: readonly (readonly [user: string, cores: number])[], agePoints = 0) {
  const [world, home, host] = sitesWith({ agePoints })
  fill(world, host)
  submitted(world, home, { user: 'dan', hold: 1 })
  // Each user may queue four cores.
  const jobs = requests.map(([user, cores]) =>
    submitted(world, home, { user, cores, walltime_seconds: 240 }),
  )
  return (afterMs = 1_000): number[] => {
    pass(world, afterMs)
    submitAll(world, host)
    return jobs.map((job) => placements(home, job).length)
  }
}

const twoOfCat = [
  ['cat', 4],
  ['cat', 4],
] as const

t('[QUEUE-8] a narrow job passes a wide one only if its user has a place in the queue', () => {
  assert.equal(queueUp([...twoOfCat, ['ada', 1]])(), [1, 0, 1])
  assert.equal(queueUp([...twoOfCat, ['bob', 8], ['ada', 1]])(), [1, 0, 0, 0])
})

t("[QUEUE-8] a user's narrow jobs do not take the place of that user's wide job", () => {
  assert.equal(
    queueUp([
      ['ada', 1],
      ['ada', 8],
      ['ada', 1],
    ])(),
    [1, 0, 0],
  )
})

t("[QUEUE-8] an array yields to an earlier job while the host's offer is missing", () => {
  const refillsBeside = (place: 'home' | 'remote'): boolean => {
    const [world, home, host] = sitesWith()
    const array = submitted(world, home, { tasks: '1-200', array: 1 })
    const before = placements(home, array).length
    within(world, home, (turn) => turn.view.remove('offers', host.name))
    submitted(world, home, { user: 'cat', place, ...(place === 'home' && { cores: 64 }) })
    const isLost = ({ kind }: { readonly kind: string }): boolean => kind === 'offers'
    for (const tranche of hostTranches(host)) runAll(world, host, 100, isLost, tranche)
    takeAll(world, home, isLost)
    assert.equal(view(home).get('offers', host.name), undefined)
    return placements(home, array).length > before
  }
  assert.equal([refillsBeside('remote'), refillsBeside('home')], [false, true])
})

t(
  '[QUEUE-13] wide jobs that have waited too long pass jobs with more points, one at a time',
  () => {
    const requests = [
      ['cat', 4],
      ['cat', 1],
      ['ada', 8],
      ['ada', 8],
    ] as const
    // Eight cores are starving after five minutes, and the user's next job 2.5 minutes later.
    const placedAfter = queueUp(requests, 1_500)
    assert.equal(placedAfter(290_000), [1, 0, 0, 0])
    assert.equal(placedAfter(80_000), [1, 0, 1, 0])
    assert.equal(placedAfter(220_000), [1, 0, 1, 1])
    assert.equal(queueUp(requests, 0)(590_000), [1, 0, 0, 0])
  },
)

/** Returns how many of ten wide jobs of cat, and then of two of ada, enter the home's scheduler. */
function queuedAtHome(world: World, home: Site): number[] {
  return (
    [
      ['cat', 10],
      ['ada', 2],
    ] as const
  ).map(([user, count]) => {
    const before = homeTranches(home).length
    for (let at = 0; at < count; at++) submitted(world, home, { user, place: 'home', cores: 8 })
    pass(world, 2_000)
    return homeTranches(home).length - before
  })
}

for (const [what, isOwn, tasksRunning, tasksQueued, seconds, expected] of [
  ['native jobs that run', false, 1, 0, 60, [4, 2]],
  ['native jobs that wait', true, 1, 1, 60, [4, 2]],
  ['a brief difference in the totals', false, 1, 0, 10, [1, 0]],
  ['nodes that are down', false, 0, 0, 60, [1, 0]],
  ['its own task, counted in cores', true, 8, 0, 60, [1, 0]],
] as const) {
  t(`[QUEUE-14] a home queues ${expected.join(' and ')} jobs of two users beside ${what}`, () => {
    const [world, home] = sitesWith()
    if (isOwn) fill(world, home)
    setFree(world, home, 0, { tasksRunning, tasksQueued })
    pass(world, seconds * 1_000)
    assert.equal(queuedAtHome(world, home), expected)
  })
}

t("[QUEUE-14] the limits of the home's queues also apply beside native jobs", () => {
  const [world, home] = sitesWith({
    queues: [{ ...queueOf(rules, {})!, name: 'normal', tasks: 3 }],
  })
  setFree(world, home, 0, { tasksRunning: 1 })
  pass(world, 60_000)
  assert.equal(queuedAtHome(world, home), [3, 0])
})

t("[BID-9] guests do not reduce the depth of a host's queue for its own jobs", () => {
  const [world, home, guest] = sitesWith()
  setFree(world, home, 0, { tasksRunning: 1 })
  pass(world, 60_000)
  for (let at = 0; at < 17; at++) submitted(world, guest, { user: `user${at}`, cores: 8 })
  assert.equal(hostTranches(home).length, 17)
  assert.equal(queuedAtHome(world, home), [4, 2])
})
