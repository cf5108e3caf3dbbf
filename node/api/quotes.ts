// Asks the core what a job would cost, and remembers the answers for a while, so that a plan can be
// taken. Nothing of it is stored.

import { compareBytes, type Hash } from '../../protocol/base/ids.ts'
import type { Quoted, QuotedPlan } from '../../protocol/machine/model/quote-records.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { Constraints } from '../../protocol/rules/jobs/constraints.ts'
import { tasksOf, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import { quoteKey } from '../../protocol/rules/market/quote-key.ts'
import type { PlanRow, QuoteResponse } from '../http/api/quotes.ts'
import { refused, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import type { Watchers } from '../loop/watchers.ts'
import { openRate } from '../net/rate.ts'
import { clock } from '../system/clock.ts'
import { whyRow } from '../views/jobs/job-view.ts'
import { wrongDocument } from './submission.ts'

export interface Quotes {
  /** [QUOTE-4] */
  ask(document: JobDocument, constraints: Constraints, times?: string): Reply<QuoteResponse>
  /** The newest one of that name. */
  kept(key: Hash): Reply<QuoteResponse>
}

const perMinute = 60
const usersMax = 10_000
const keptMs = 10 * 60_000
const keptMax = 1_000

export function openQuotes({
  self,
  loop,
  watchers,
}: {
  readonly self: Self
  readonly loop: Loop
  readonly watchers: Watchers
}): Quotes {
  const rate = openRate(perMinute, usersMax)
  const answers = new Map<Hash, QuoteResponse>()
  const keep = (key: Hash, answer: QuoteResponse): void => {
    answers.delete(key)
    answers.set(key, answer)
    for (const [old, { madeEpochMs }] of answers) {
      const isOver = answers.size > keptMax || madeEpochMs + keptMs < clock.now()
      if (!isOver) break
      answers.delete(old)
    }
  }
  return {
    async ask(document, constraints, times) {
      const tasks = tasksOf(document)
      if (!tasks.ok) return refused('malformed', `${tasks.refusal.reason}: ${tasks.refusal.detail}`)
      const wrong = wrongDocument({ self, loop }, document)
      if (wrong) return wrong
      if (!rate.allow(document.key)) {
        return refused('busy', `${perMinute} quotes a minute for one user; try again in a moment`)
      }
      const answer = await watchers.ask((request) =>
        loop.push({ kind: 'quoteRequested', request, document: { ...document, ...constraints } }),
      )
      if (answer.kind !== 'quoted') return refusalOf(answer)
      const key = quoteKey(document, constraints, times)
      const told = answerOf(answer, key)
      if (told.plans.length > 0) keep(key, told)
      return { ok: true, value: told }
    },

    async kept(key) {
      const answer = answers.get(key)
      if (answer && answer.madeEpochMs + keptMs >= clock.now()) return { ok: true, value: answer }
      return refused(
        'not_found',
        'there is no quote for this script and these options from the ' + 'last 10 minutes',
      )
    },
  }
}

function answerOf(quoted: Quoted, key: Hash): QuoteResponse {
  const now = clock.now()
  const { later, beginsEpochMs } = quoted
  const sites = Object.entries(quoted.entries).map(([site, entry]) => {
    const tasksMax = quoted.takes[site]
    return { ...whyRow(site, entry), ...(tasksMax !== undefined && { tasksMax }) }
  })
  const unnamed = Object.entries(quoted.unnamed ?? {}).map(([reason, count]) => ({
    reason,
    sites: count,
  }))
  return {
    key,
    madeEpochMs: now,
    tasks: quoted.tasks,
    budget: String(quoted.budget),
    plans: quoted.plans.map((plan, at) =>
      planRow(plan, { at, now: beginsEpochMs ?? now, isBest: at === quoted.best }),
    ),
    shown: quoted.shown,
    all: quoted.all,
    sites: sites.sort((a, b) => compareBytes(a.site, b.site)),
    ...(unnamed.length > 0 && { unnamed }),
    ...(beginsEpochMs !== undefined && { beginsEpochMs }),
    ...(quoted.queue && { queue: quoted.queue }),
    ...(later && {
      later: { site: later.site, epochMs: later.epochMs, about: String(later.cost) },
    }),
  }
}

function planRow(
  plan: QuotedPlan,
  {
    at,
    now,
    isBest,
  }: {
    readonly at: number
    readonly now: number
    readonly isBest: boolean
  },
): PlanRow {
  return {
    number: at + 1,
    sites: plan.shares.map(({ host: site, tasks }) => ({ site, tasks })),
    startsEpochMs: now + plan.startSeconds * 1_000,
    doneEpochMs: now + plan.doneSeconds * 1_000,
    atMost: String(plan.cost),
    ...(plan.usual !== undefined && { usually: String(plan.usual) }),
    ...(isBest && { best: true }),
  }
}
