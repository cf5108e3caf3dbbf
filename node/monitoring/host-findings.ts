// [ANNOUNCE-21] The health checks for other sites that cannot take this site's usual jobs. Where only
// the other site can act, the finding is a note, so that it does not change this site's exit code.

import { printable } from '../../protocol/base/printable.ts'
import { isCutOff } from '../../protocol/machine/ledger/credit-limits.ts'
import { protocolGaps, type ProtocolGap } from '../../protocol/machine/links/protocols.ts'
import { noRecordText } from '../../protocol/rules/market/host-gaps.ts'
import { isBuyerOnly, type ClusterOffer } from '../../protocol/rules/market/offer.ts'
import { protocolNumber } from '../../protocol/rules/market/protocol-number.ts'
import { sorted, viewOf } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import { listText } from './governance-findings.ts'
import type { HealthFacts } from './health-facts.ts'

export const hostChecks = {
  outdated_hosts(facts: HealthFacts): Found | undefined {
    const older = gapsOf(facts).filter(({ isNewer }) => !isNewer)
    if (older.length === 0) return undefined
    return {
      text: `these sites must upgrade gridnode: ${namesOf(older)}; ${untilThen}`,
      todo: 'ask their administrators to upgrade',
      count: older.length,
    }
  },

  outdated_site(facts: HealthFacts): Found | undefined {
    const newer = gapsOf(facts).filter(({ isNewer }) => isNewer)
    if (newer.length === 0) return undefined
    return {
      text: `this site must upgrade gridnode, as these sites have: ${namesOf(newer)}; ${untilThen}`,
      todo: 'install the version that they run, and restart the daemon',
      count: newer.length,
    }
  },

  unrecorded_hosts(facts: HealthFacts): Found | undefined {
    // Such jobs would stay unnoticed. Any other job waits, and its status gives the reason.
    if (!facts.self.accounts?.inPlace) return undefined
    const names = hostOffers(facts)
      .filter((offer) => !offer.data?.full_lookups)
      .map(({ site }) => site)
    if (names.length === 0) return undefined
    return {
      text: `these sites ${noRecordText}: ${listText(names)}; they get no job that is checked for missed files`,
      todo: `ask their administrators to run 'gridnode health' and 'gridnode admin probe', which name the cause`,
      count: names.length,
    }
  },
}

function gapsOf({ tables, self }: HealthFacts): ProtocolGap[] {
  return protocolGaps({ view: viewOf(tables), self })
}

function namesOf(gaps: readonly ProtocolGap[]): string {
  return listText(
    gaps.map(({ site, protocol, version }) =>
      printable(
        `${site} (${version === undefined ? '' : `gridnode ${version}, `}protocol ${protocol})`,
      ),
    ),
  )
}

const untilThen = `until then, no job starts between them and this site, which uses protocol ${protocolNumber}`

function hostOffers({ tables, self, now }: HealthFacts): ClusterOffer[] {
  const view = viewOf(tables)
  return sorted(tables, 'offers').flatMap(([, { offer, expiresEpochMs }]) => {
    const isOther = offer.site !== self.site && !isCutOff(view, offer.site)
    return isOther && expiresEpochMs > now && !isBuyerOnly(offer) ? offer : []
  })
}
