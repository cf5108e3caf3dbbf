// [ANNOUNCE-21] The health checks for other sites that cannot take this site's usual jobs. Both are
// notes: only the other site can act, and its state must not change this site's exit code.

import { isCutOff } from '../../protocol/machine/ledger/credit-limits.ts'
import { hostVersionMin, versionBefore } from '../../protocol/rules/market/host-versions.ts'
import { isBuyerOnly, type ClusterOffer } from '../../protocol/rules/market/offer.ts'
import { sorted, viewOf } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import { listText } from './governance-findings.ts'
import type { HealthFacts } from './health-facts.ts'

export const hostChecks = {
  outdated_hosts(facts: HealthFacts): Found | undefined {
    const names = hostOffers(facts).flatMap((offer) => {
      const version = versionBefore(offer, hostVersionMin)
      return version === undefined ? [] : `${offer.site} (${version})`
    })
    if (names.length === 0) return undefined
    return {
      text:
        `these sites must upgrade to ${hostVersionMin} or later: ${listText(names)}; until then, ` +
        "they get no batch job that can also run here, and no job that takes this site's software along",
      todo: `ask their administrators to upgrade gridnode; ${byName}`,
      count: names.length,
    }
  },

  unrecorded_hosts(facts: HealthFacts): Found | undefined {
    // Only a job that can run in place needs a record.
    if (!facts.self.accounts?.inPlace) return undefined
    const names = hostOffers(facts)
      .filter((offer) => !offer.data?.full_lookups && !versionBefore(offer, hostVersionMin))
      .map(({ site }) => site)
    if (names.length === 0) return undefined
    return {
      text:
        `these sites need no upgrade, but cannot record which files a task uses: ` +
        `${listText(names)}; they get no batch job that can also run here`,
      todo: `ask their administrators to run 'gridnode health' and 'gridnode admin probe', which name the cause; ${byName}`,
      count: names.length,
    }
  },
}

const byName = 'a job that names such a site in --sites runs there without a full check'

function hostOffers({ tables, self, now }: HealthFacts): ClusterOffer[] {
  const view = viewOf(tables)
  return sorted(tables, 'offers').flatMap(([, { offer, expiresEpochMs }]) => {
    const isOther = offer.site !== self.site && !isCutOff(view, offer.site)
    return isOther && expiresEpochMs > now && !isBuyerOnly(offer) ? offer : []
  })
}
