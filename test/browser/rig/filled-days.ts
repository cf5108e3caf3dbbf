// Gives a site two weeks of activity for the administrator's pages: price and load history, queues,
// and pending jobs of several users.

import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { historyName, openHistory } from '../../../node/views/site/history.ts'
import { newUser, submit } from '../../e2e/jobs.ts'
import type { Site } from '../../e2e/site.ts'

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000] as const
const weekdays = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'] as const

/**
 * Takes effect when the site restarts, because its daemon has already read the history's names and
 * the config.
 */
export async function fillDays(site: Site, names: readonly string[]): Promise<void> {
  const until = Date.now()
  let at = until - 14 * dayMs
  const wave = (days: number, shift: number): number =>
    Math.max(0, Math.sin((at / dayMs / days + shift) * 2 * Math.PI))
  const history = openHistory({
    path: join(site.directory, historyName),
    logger: { warn: () => undefined },
    now: () => at,
    sample: () =>
      names.map((name, number) => {
        const busy = Math.min(1, 0.2 + 0.8 * wave(1 + number / 3, number / 5))
        return {
          site: name,
          loadPermille: Math.round(busy * 1_000),
          coresFree: Math.round(4 - 4 * busy),
          coreHour: BigInt(Math.round((1 + number / 2) * (1 + busy / 2) * 24e6)),
        }
      }),
    own: () => ({
      tasksWaiting: Math.round(40 * wave(1, 0.2)),
      callsWon: Math.round(3 * wave(2, 0)),
      callsLost: 2,
      tasksOwn: 9,
      tasksOfOthers: 4,
      tasksLost: 0,
    }),
  })
  while (at < until) {
    await history.take()
    at += at < until - 2 * dayMs ? 2 * hourMs : 10 * minuteMs
  }
  await history.stop()
  setQueues(site)
}

/** `night` opens in two days, so it stays closed in a test that runs past midnight. */
function setQueues({ directory }: Site): void {
  const path = join(directory, 'gridnode.toml')
  const day = weekdays[(new Date().getUTCDay() + 2) % 7]!
  appendFileSync(
    path,
    `
[queues]
default = "normal"
[queues.user_priority]
bob = 200
[queue.normal]
[queue.night]
priority = 100
hours = ["${day}"]
`,
  )
}

/** Submits 20 jobs that stay pending: they are in the `night` queue, or too large for any site. */
export async function fillQueue(site: Site): Promise<void> {
  const users = ['bob', 'carol', 'dan'].map((name) => newUser(name))
  for (let at = 0; at < 20; at++) {
    const isForNight = at % 3 === 0
    await submit(site, {
      script: '#!/bin/sh\ntrue\n',
      user: users[at % users.length]!,
      budgetCredits: 5,
      tasks: `1-${1 + at * 7}`,
      cores: isForNight ? 1 : 16,
      options: {
        name: `${isForNight ? 'render' : 'assemble'}-${at}`,
        queue: isForNight ? 'night' : 'normal',
        ...(at % 4 === 1 && { priority: 1_074 }),
      },
    })
  }
}
