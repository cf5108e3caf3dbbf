// Shows the balances between the sites and checks that they agree with each other and with the cost
// of the jobs.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { LedgerSummary } from '../../protocol/api/ledger.ts'
import { amountText, roundedCredits } from '../../protocol/base/amount-text.ts'
import { credits, table, type Column, type Style } from '../base/output.ts'
import { home, siteNames, type Demo } from './federation.ts'
import { pollUntil } from './waiting.ts'

const settleSeconds = 600

export async function showAccounting(demo: Demo, jobs: readonly string[]): Promise<void> {
  const { screen, user, signal } = demo
  const { detail } = screen
  await screen.section('The sites settle the charges')
  await screen.line('Each site bills alder with a signed claim. Both ledgers record it.')
  const ledgers = await pollUntil({ what: 'settlement', seconds: settleSeconds, signal }, () =>
    settledLedgers(demo),
  )
  await detail.line()
  await user.run(home, ['billing', 'ledger', '--dir', home])
  await detail.line()
  await detail.line('The balances in all three ledgers. A positive balance is owed to the site:')
  await detail.line()
  await detail.line(formatBalances(ledgers, screen.style))
  const pairs = ledgers.find(({ site }) => site === home)?.pairs ?? []
  const owed = pairs.reduce((sum, { balance }) => sum - BigInt(balance), 0n)
  let spent = 0n
  for (const job of jobs) {
    spent += BigInt((await user.json<JobDetail>(home, ['status', job])).spent)
  }
  const [debt, cost] = [owed, spent].map(credits)
  if (owed !== spent) throw new Error(`${home} owes ${debt} credits, but its jobs cost ${cost}`)
  await screen.check(`All ledgers agree: ${home} owes ${amountText(owed)}, the cost of its jobs.`)
}

function formatBalances(ledgers: readonly LedgerSummary[], style: Style): string {
  const columns: Column[] = [
    { title: 'LEDGER OF' },
    ...siteNames.map((site) => ({ title: `WITH ${site}`, align: 'right' as const })),
    { title: 'TOTAL', align: 'right' },
  ]
  const rows = ledgers.map(({ site, pairs }) => {
    const total = pairs.reduce((sum, { balance }) => sum + BigInt(balance), 0n)
    const cells = siteNames.map((other) => {
      const pair = pairs.find((candidate) => candidate.site === other)
      return other === site ? '' : roundedCredits(pair?.balance ?? '0')
    })
    return [site, ...cells, roundedCredits(total)]
  })
  return table(columns, rows, { width: 80, style })
}

/** Returns the ledgers once they agree and no credit hold, claim or delivery is pending. */
async function settledLedgers({ user }: Demo): Promise<LedgerSummary[] | undefined> {
  const ledgers: LedgerSummary[] = []
  for (const site of siteNames) {
    const client = user.client(site)
    ledgers.push(await client.call('GET /v1/ledger'))
    const peers = await client.call('GET /v1/peers')
    if (peers.some(({ undelivered }) => undelivered > 0)) return undefined
  }
  const balances = new Map<string, bigint>()
  for (const { site, pairs } of ledgers) {
    for (const pair of pairs) {
      const open = [pair.heldByUs, pair.heldByThem, pair.claimedByUs, pair.claimedByThem]
      if (open.some((amount) => amount !== '0')) return undefined
      balances.set(`${site} ${pair.site}`, BigInt(pair.balance))
    }
  }
  const agree = [...balances].every(([pair, balance]) => {
    const [site, other] = pair.split(' ')
    return balance === -(balances.get(`${other} ${site}`) ?? 0n)
  })
  return agree ? ledgers : undefined
}
