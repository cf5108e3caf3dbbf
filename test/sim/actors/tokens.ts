// Creates API tokens with small budgets at each site, signs jobs with them, and revokes some of
// them or lets them expire while their jobs run. Two of them share the budget of one parent job.

import { toHex, type KeyPair } from '../../../protocol/base/crypto.ts'
import { microcredits, type Microcredits } from '../../../protocol/base/units.ts'
import type { JobDocument, SignedJob } from '../../../protocol/rules/jobs/job.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'
import { keyFor } from '../site/identity.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

export interface SimulatedToken {
  readonly name: string
  readonly pair: KeyPair
  readonly key: string
  /** Whether it belongs to the tasks of the site's parent job. */
  readonly isShared: boolean
}

const user = 'ada'

export const tokens: readonly SimulatedToken[] = ['portal', 'first', 'second'].map((name, at) => {
  const pair = keyFor(`token ${name}`, 'user')
  return { name, pair, key: toHex(pair.publicKey), isShared: at > 0 }
})

export function budgetOf({ seed }: Profile, { name, isShared }: SimulatedToken): Microcredits {
  const budgets = [0n, 20_000n, 60_000n, 150_000n, 400_000n, 1_500_000n]
  return microcredits(seededRandom(seed, `budget ${isShared ? 'shared' : name}`).pick(budgets))
}

/** Selects the token, if any, that signs the job with this index. */
export function drawnToken(
  profile: Profile,
  index: number,
  job: Partial<JobDocument>,
): Partial<JobDocument> {
  const random = seededRandom(profile.seed, `token ${index}`)
  // A child must have the project and the allocation of its parent, which has none.
  const usable = tokens.filter(({ isShared }) => !isShared || !(job.project ?? job.allocation))
  return profile.tokens && random.bernoulli(850) ? { user, key: random.pick(usable).key } : {}
}

/** Calls `then` once the site knows the token that signs the job, or at once if none does. */
export function withToken(
  world: World,
  machine: Machine,
  { key, parent }: { readonly key: string; readonly parent: () => SignedJob },
  then: () => void,
): void {
  const token = tokens.find((one) => one.key === key)
  if (!token) return then()
  const { profile, time } = world
  const random = seededRandom(profile.seed, `token ${token.name} at ${machine.identity.site}`)
  const untilEpochMs = time.now() + (random.bernoulli(200) ? random.int(180_000) : 86_400_000)
  const { name } = token
  const job = token.isShared ? parent() : undefined
  if (job && !world.jobs.has(job.id)) world.submit(machine, job)
  const limits = { name, scope: 'submit', budget: budgetOf(profile, token) } as const
  world.ask(machine, {
    times: 1_000,
    ask: (request) => ({
      kind: 'tokenAdded',
      approvedBy: undefined,
      request,
      key,
      token: { ...limits, user, untilEpochMs, ...(job && { parent: job.id }) },
    }),
    // A repeated request is refused, because the key is already registered.
    answered: then,
  })
  if (!random.bernoulli(200)) return
  time.after(random.between(1_000, 60_000), () =>
    world.ask(machine, {
      times: 1_000,
      ask: (request) => ({ kind: 'keyRemoved', request, user, key }),
      answered: ({ kind }) => world.log(`user: revokes the token ${name}: ${kind}`),
    }),
  )
}
