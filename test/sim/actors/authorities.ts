// Simulates allocations. The founder sets a policy with witnesses and a quorum, and authorities
// occasionally grant large and small allocations to random sites. Some users' jobs name an
// allocation. All statements are issued through operator commands.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { GrantFields } from '../../../protocol/rules/ledger/statement.ts'
import type { Profile } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

const allocation = 'sky'
const policyWithinMs = 3_000
const grantsMax = 12
const yearMs = 365 * 86_400_000

/** Returns the allocation that a job names, or none if the run has no grants. */
export function paidFrom(profile: Profile, index: number): Partial<JobDocument> {
  if (profile.faults.grantEveryMs === 0) return {}
  return seededRandom(profile.seed, `paid from ${index}`).bernoulli(600) ? { allocation } : {}
}

export function startAuthorities(world: World): void {
  const { profile, machines, time } = world
  const { grantEveryMs } = profile.faults
  const [founder] = machines
  if (grantEveryMs === 0 || !founder) return
  const random = seededRandom(profile.seed, 'authorities')
  const founders = machines.slice(0, profile.late ? -1 : undefined)
  const sites = founders.map(({ identity }) => identity.site)
  // A home cannot be its own witness, so with three other sites all would have to be reachable.
  const witnesses = sites.length < 4 ? sites.slice(-1) : sites
  const quorum = Math.floor((witnesses.length * 2) / 3) + 1
  const grantees = sites.filter((site) => witnesses.length > 1 || !witnesses.includes(site))
  if (grantees.length === 0) return
  const authorities = machines.slice(0, random.between(1, sites.length))
  time.after(random.int(policyWithinMs), () => {
    world.log(`the founder sets a policy: ${quorum} of ${witnesses.length} witnesses`)
    say(world, founder, {
      times: 1_000,
      ask: (request) => ({
        kind: 'policyRequested',
        request,
        policy: {
          witnesses,
          quorum,
          authorities: authorities.map(({ identity }) => identity.site),
        },
      }),
      answered: (answer) => world.log(`policy: ${answer.kind}`),
    })
  })
  let left = grantsMax
  const next = (): void => {
    const inMs = random.between(Math.floor(grantEveryMs / 4), Math.floor((grantEveryMs * 7) / 4))
    time.after(left === grantsMax ? policyWithinMs + random.int(5_000) : inMs, () => {
      if (world.healed || left-- === 0) return
      grant(world, random.pick(authorities), drawn(world, random, random.pick(grantees)))
      next()
    })
  }
  next()
}

/** Retries, as the daemon does, while the site has started too recently to issue the statement. */
function say(world: World, machine: Machine, asking: Parameters<World['ask']>[1]): void {
  world.ask(machine, {
    ...asking,
    answered(answer) {
      const isEarly = answer.kind === 'refused' && answer.code === 'not_heard'
      if (isEarly && !world.healed) world.time.after(2_000, () => say(world, machine, asking))
      else asking.answered(answer)
    },
  })
}

function drawn({ time }: World, random: Random, grantee: SiteName): GrantFields {
  const now = time.now()
  const isShort = random.bernoulli(300)
  return {
    grantee,
    name: allocation,
    amount: microcredits(BigInt(random.pick([5_000, 100_000, 2_000_000, 1_000_000_000]))),
    // A restored home can immediately spend an allocation that starts after its new epoch.
    starts: now % 2 === 0 ? now : now - yearMs,
    until: isShort ? now + random.between(20_000, 120_000) : now + yearMs,
  }
}

function grant(world: World, authority: Machine, fields: GrantFields): void {
  const { site } = authority.identity
  world.log(`${site} grants ${fields.grantee} ${fields.amount}`)
  say(world, authority, {
    times: 20,
    ask: (request) => ({ kind: 'grantRequested', request, grant: fields }),
    answered: (answer) => world.log(`grant of ${site}: ${answer.kind}`),
  })
}
