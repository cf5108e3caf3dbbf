// Simulates the users of rentals and interruptible capacity. A renter takes a plan from a quote, or
// names the sites without asking, and sometimes assigns a machine or cancels.

import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Rental } from '../../../protocol/rules/jobs/constraints.ts'
import { userSignerName, type SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../../protocol/rules/jobs/request.ts'
import { signAssignment } from '../../../protocol/rules/jobs/users/assignment.ts'
import type { Profile } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import { keyFor } from '../site/identity.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { jobWith } from './users.ts'

/** Returns the constraint of job `index` if it is interruptible. */
export function interruptibleFor(
  { seed, interruptiblePermille = 0, rentals }: Profile,
  machine: Machine,
  job: SignedJob,
  index: number,
): JobRequest | undefined {
  const isInterruptible = seededRandom(seed, `interruptible ${index}`).bernoulli(
    interruptiblePermille,
  )
  const saves = rentals === undefined && job.document.inherits === 1
  const change = { interruptible: 1, ...(saves && { checkpoint: ['state/'] }) }
  return isInterruptible ? alterOf(machine.identity.site, job, change) : undefined
}

export function alterOf(
  site: SiteName,
  { id, document: { user, key } }: SignedJob,
  change: NonNullable<JobRequest['change']>,
): JobRequest {
  const nonce = sha256Hex(`constraints ${id}`).slice(0, 32)
  return { verb: 'alter', job: id, user, key, home: site, via: site, at: 0, nonce, change }
}

/** Returns the request that assigns the first machines of a rental to these users. */
export function assignmentOf(
  home: SiteName,
  job: SignedJob,
  users: readonly string[],
  shared_account = 1,
): JobRequest {
  const { change: _, ...request } = alterOf(home, job, {})
  const { user, key } = request
  const signer = { name: userSignerName(user), key: keyFor(user, 'user') }
  const assignments = users.map((assignee, task) =>
    signAssignment({ user, key, home, job: job.id, task, assignee, shared_account }, signer),
  )
  return { ...request, nonce: sha256Hex(assignments.join()).slice(0, 32), assignments }
}

export function startRenters(world: World): void {
  const { profile, time, machines } = world
  for (let index = 0; index < (profile.rentals ?? 0); index++) {
    const random = seededRandom(profile.seed, `renter ${index}`)
    const home = random.pick(machines)
    time.after(random.int(profile.minutes * 45_000), () => rent(world, home, index, random))
  }
  if (profile.interruptiblePermille === undefined) return
  const random = seededRandom(profile.seed, 'preemptions')
  const preempt = (): void => {
    if (world.healed) return
    for (const { scheduler } of machines) if (random.bernoulli(400)) scheduler.preempt?.()
    time.after(random.between(500, 6_000), preempt)
  }
  preempt()
}

function rent(world: World, home: Machine, index: number, random: Random): void {
  const { time } = world
  // Few distinct starts make rentals compete. The last one is well after the faults have ended.
  const minutes = random.pick([1, 1, 1, 2, 2, 2, 9])
  const start_ms =
    Math.ceil((time.now() + home.skewMs + 15_000) / 60_000) * 60_000 + 60_000 * (minutes - 1)
  const named = namedSites(world, random)
  const count = named.reduce((sum, one) => sum + one.count, 0)
  const job = jobWith({
    name: `rental-${index}`,
    nonce: sha256Hex(`rental ${world.profile.seed} ${index}`).slice(0, 32),
    tasks: count > 1 ? `0-${count - 1}` : '0',
    array: count > 1 ? 1 : 0,
    cores: random.pick([1, 1, 2]),
    walltime_seconds: random.pick([30, 90, 90, 1_200]),
    rerun: 0,
  })
  const book = (machines: Rental['machines']): void => {
    world.submit(home, job, alterOf(home.identity.site, job, { rental: { start_ms, machines } }))
    if (index % 4 === 3) {
      const asked = assignmentOf(home.identity.site, job, ['bob'])
      time.after(30_000, () =>
        world.ask(home, {
          times: 1,
          ask: (request) => ({ kind: 'verbRequested', request, job: job.id, asked }),
          answered: () => undefined,
        }),
      )
    }
    if (!random.bernoulli(350)) return
    const afterMs = random.pick([3_000, 60_000, minutes * 60_000])
    time.after(random.between(50, afterMs), () => world.cancel(home, job.id))
  }
  if (random.bernoulli(400)) return book(named)
  const document = { ...job.document, rental: { start_ms, machines: [] } }
  world.ask(home, {
    times: 3,
    ask: (request) => ({ kind: 'quoteRequested', request, document }),
    answered(answer) {
      if (answer.kind !== 'quoted' || answer.plans.length === 0 || world.healed) return
      book(
        random.pick(answer.plans).shares.map(({ host, tasks }) => ({ site: host, count: tasks })),
      )
    },
  })
}

/** Selects from one site to all of them, as with `--at`. */
function namedSites({ machines }: World, random: Random): Rental['machines'] {
  const first = random.int(machines.length)
  const size = Math.min(machines.length, random.pick([1, 2, 2, 3, 8]))
  return Array.from({ length: size }, (_, at) => ({
    site: machines[(first + at) % machines.length]!.identity.site,
    count: random.pick([1, 1, 2]),
  }))
}
