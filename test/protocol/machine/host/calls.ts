// Sends calls for bids directly to a host, one at a time.

import { sealAnnouncement, type Announcement } from '../../../../protocol/rules/market/announce.ts'
import { readBidResponse, type BidResponse } from '../../../../protocol/rules/market/bid.ts'
import { protocolNumber } from '../../../../protocol/rules/market/protocol-number.ts'
import { assert } from '../../../harness.ts'
import { verifierFor } from '../../rules/market/notes.ts'
import { tell, view, type Site, type World } from '../pair.ts'

let auctions = 0

/**
 * Returns the response to a call: the core-hour price of the bid's tariff, or the refusal. The bid
 * is then released.
 */
export function ask(
  world: World,
  [home, host]: readonly [Site, Site],
  change: Partial<Announcement>,
  gpus: number,
): string {
  const answer = bidFor(world, [home, host], change, gpus)
  if (answer.kind === 'refusal') return `${answer.reason}: ${answer.detail}`
  return String(view(host).get('ledgerTariffs', answer.tariff)!.core_hour)
}

export function bidFor(...args: Parameters<typeof responseTo>): BidResponse {
  return responseTo(...args) ?? assert.fail('no response')
}

export function responseTo(...args: Parameters<typeof openResponseTo>): BidResponse | undefined {
  const [world, [home, host]] = args
  const answer = openResponseTo(...args)
  if (answer) tell(world, home, host, { kind: 'auction_closed', auction: answer.auction })
  return answer
}

/** Like `responseTo`, but the bid stays open. */
export function openResponseTo(
  world: World,
  [home, host]: readonly [Site, Site],
  change: Partial<Announcement>,
  gpus = 0,
): BidResponse | undefined {
  const auction = String(++auctions).padStart(16, '0')
  const note = sealAnnouncement(
    {
      fed: home.self.federation,
      auction,
      home: home.name,
      tasks: 1,
      cores: 1,
      memory_mib: 1,
      walltime_seconds: 60,
      inputs_bytes: 0,
      protocol: protocolNumber,
      window_ms: 1_000,
      needs: { abilities: gpus > 0 ? ['gpus'] : [], gpus, licences: [] },
      ...change,
    },
    home.identity.signer.statement,
  )
  tell(world, home, host, { kind: 'announce', note })
  const verifier = verifierFor(host.identity)
  for (const { message } of host.out.splice(0)) {
    if (message.kind !== 'answer') continue
    const expected = { federation: home.self.federation, from: host.name, verifier }
    return assert.accepted(readBidResponse(message.note, expected))
  }
  return undefined
}
