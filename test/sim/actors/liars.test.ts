// Tests each strategy of a dishonest site. The honest sites maintain every invariant among
// themselves, their jobs end, and equivocation is proven.

import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { lieNames, profileOf } from '../profile.ts'
import { runAudited, type AuditedRun } from '../run.ts'
import type { World } from '../world-state.ts'
import { honest } from './liars.ts'

const t = suite('dishonest sites')

function counted(world: World, name: string): number {
  return honest(world.machines).reduce(
    (sum, { process }) =>
      sum + ((process!.loop.tables.get('counters')?.get(name) as number | undefined) ?? 0),
    0,
  )
}

/** Each strategy has a seed in which it takes effect. */
async function lying(liar: string, seed: number): Promise<AuditedRun> {
  const result = await runAudited(profileOf(seed, { kind: 'liars', liar, sites: 3, jobs: 6 }))
  assert.equal(result.world.machines.filter(({ lie }) => lie).length, 1)
  return result
}

/** A result of the audit, or a counter of the honest sites. Replays and floods have no effect. */
const detections: Readonly<Record<string, string>> = {
  equivocates: 'audits that name a site that equivocates',
  overcharges: 'audits that name a site that overcharges',
  withholds: 'periods refused for a site that withholds',
  'never-pays': 'periods refused for a site that never-pays',
  idles: 'leases_lapsed',
  'loses-results': 'results_given_up',
}

for (const [at, liar] of lieNames.entries()) {
  t(`the invariants hold for honest sites beside a dishonest site: ${liar}`, async () => {
    const { world, audits } = await lying(liar, 20 + at)
    const detection = detections[liar]
    if (detection) assert.ok(audits[detection] ?? counted(world, detection), `no ${detection}`)
  })
}

t(
  'a site that signs two statements with the same number is accused, and no other site is',
  async () => {
    const { world } = await lying('equivocates', 2)
    const [liar] = world.machines.filter(({ lie }) => lie)
    const accused = honest(world.machines).flatMap(({ process }) =>
      [...(process!.loop.tables.get('evidence')?.values() ?? [])].map(
        (kept) => (kept as CoreTables['evidence']).accused,
      ),
    )
    assert.ok(accused.length > 0, 'at least one site has evidence')
    assert.ok(accused.every((site) => site === liar!.identity.site))
  },
)

t("a charge above the usage in the host's task reports is detected", async () => {
  assert.ok(counted((await lying('overcharges', 3)).world, 'claims_beyond_reports') > 0)
})
