// Waits for a job's first auction to close and shows the bids.

import { amountText } from '../../protocol/base/amount-text.ts'
import { plural } from '../../protocol/base/units.ts'
import { home, type Demo } from './federation.ts'
import { pollUntil } from './waiting.ts'

const auctionSeconds = 600

export async function showAuction(demo: Demo, job: string): Promise<void> {
  const { screen, user, signal } = demo
  await screen.detail.line()
  await screen.detail.paragraph(
    `${home} requests firm bids from the sites in the plan and awards the tasks. If the bids ` +
      'were more expensive or slower than the quote, the job would not run.',
  )
  await screen.detail.line()
  const what = `the auction for job ${job} to close`
  const round = await pollUntil({ what, seconds: auctionSeconds, signal }, async () => {
    const { rounds } = await user.client(home).call('GET /v1/jobs/:id/why', { id: job })
    return rounds.find(({ closedEpochMs }) => closedEpochMs !== undefined)
  })
  await user.run(home, ['why', job])
  for (const { site, verdict, slots = 0, taskPrice = '0' } of round.rows) {
    if (verdict !== 'bid') continue
    const price =
      site === home ? 'free for its own users' : `at most ${amountText(taskPrice)} per task`
    await screen.brief.line(`  ${site} bids ${plural(slots, 'slot')}, ${price}`)
  }
}
