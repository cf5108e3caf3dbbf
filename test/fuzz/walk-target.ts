// Fuzzes complete runs with one hostile site, whose messages are mutated, delayed, duplicated or
// dropped. The honest sites must satisfy the oracle, produce no evidence against each other, and
// never exchange messages endlessly.

import { draft, type Tables } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import { view, type Site } from '../protocol/machine/pair.ts'
import { checkRecords } from '../sim/checks/oracle.ts'
import { seededRandom } from '../sim/random.ts'
import type { Corpus } from './corpus.ts'
import { poolOf, type Pool } from './pool.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'
import { walk } from './traffic.ts'

const countersMax = 250
const heardMax = 150
/** The limit on the records in one table, after a run with a dozen jobs. */
const recordsMax = 2_500
const liarName = 'site-c.example'

/** An input is the number of a run. */
export function walkTarget(corpus: Corpus): Target {
  return {
    name: 'walks with a hostile site',
    cost: 6_000,
    seeds: () => [],
    draw: (random) => String(random.int(1_000_000_000)),
    check(input) {
      if (!/^[0-9]{1,9}$/.test(input)) return
      hostileWalk(Number(input), corpus)
    },
  }
}

/** The hostile site uses only messages from this run, and only its own keys. */
function hostileWalk(seed: number, corpus: Corpus): void {
  const random = seededRandom(seed, 'hostile walk')
  const often = random.pick([30, 150, 500])
  const late: string[] = []
  const heard: string[] = []
  let pool: Pool | undefined
  let liar: Site | undefined
  let checks = 0
  const traffic = walk(random.pick([3, 3, 4]), 14, seededRandom(seed, 'walk'), {
    hasRentals: seed % 3 === 0,
    hasPool: seed % 4 === 0,
    said(from, _to, encoded) {
      if (heard.length < heardMax) heard.push(encoded)
      else heard[random.int(heardMax)] = encoded
      if (from.name !== liarName) return [encoded]
      if (!pool || random.bernoulli(20)) pool = poolOf(heard, new Set([liarName, 'ada']))
      liar = from
      if (!random.bernoulli(often)) return [encoded]
      switch (random.int(7)) {
        case 0:
          return []
        case 1:
          return [encoded, encoded]
        case 2:
          late.push(encoded)
          return []
        case 3:
          return [encoded, ...late.splice(0, 3)]
        case 4:
          return [random.pick(heard), encoded]
        case 5:
          return [corpus.mutated(encoded, random, pool), encoded]
        default:
          return [corpus.mutated(encoded, random, pool)]
      }
    },
    happens(_site, testEvent) {
      // Local events are honest at every site, but they may be duplicated.
      const again = testEvent.kind !== 'jobSubmitted' && random.bernoulli(20)
      return again ? [testEvent, testEvent] : [testEvent]
    },
    after(site) {
      if (site !== liar && ++checks % 24 === 0) checkHonestSite(site, liar)
    },
  })
  for (const site of traffic.sites) if (site !== liar) checkHonestSite(site, liar)
}

function checkHonestSite(site: Site, liar: Site | undefined): void {
  checkRecords({ identity: { site: site.name } }, draft<CoreTables>(site.tables as Tables))
  for (const [, { accused, what }] of view(site).entries('evidence')) {
    requireThat(
      accused === liar?.name,
      `${site.name} has proof against ${accused}, which is honest: ${what}`,
    )
  }
  for (const [table, records] of site.tables) {
    requireThat(
      records.size <= recordsMax,
      `${site.name} keeps ${records.size} records of ${table}`,
    )
  }
  const names = [...view(site).entries('counters')].map(([name]) => name)
  requireThat(
    names.length <= countersMax,
    `${names.length} counters: ${names.slice(0, 300).join(' ')}`,
  )
}
