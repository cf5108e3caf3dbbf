// Local API endpoints for dated allocations, which administrators and allocation portals use
// [ALLOW-12].

import type { AllocationChange, DatedAllocation } from '../../../protocol/api/users.ts'
import { amountText } from '../../../protocol/base/amount-text.ts'
import { parseMonth } from '../../../protocol/base/months.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import {
  amount,
  described,
  integer,
  list,
  oneOf,
  optional,
  record,
  text,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import type { MachineResponse } from '../../../protocol/machine/model/effects.ts'
import type { PayerName } from '../../../protocol/machine/model/user-records.ts'
import { projectPattern } from '../../../protocol/rules/jobs/users/account-map.ts'
import { exhaustionActions, limitsOf } from '../../../protocol/rules/jobs/users/allowance.ts'
import { whyNoMember } from '../../../protocol/rules/jobs/users/members.ts'
import { termOf } from '../../../protocol/rules/jobs/users/term.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { zoneOf } from '../../../protocol/rules/market/prices.ts'
import { creditsText } from '../../../protocol/scripts/options/table/entry.ts'
import { memberIssues } from '../../config/users.ts'
import { viewerOf, type Caller } from '../../http/caller.ts'
import { operations } from '../../http/openapi/operations.ts'
import * as params from '../../http/params.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { namesShownMax } from '../../monitoring/names/name-check.ts'
import { allocationOf, listAllocations } from '../../users/dated-allocations.ts'
import type { Services } from '../services.ts'
import { reason } from './billing.ts'
import { endpoint } from './endpoint.ts'
import { accountingOf } from './projects.ts'

const access = { socket: 'admin', browser: 'admin', remote: 'allocations' } as const
const requestBytesMax = 64 * 1024

const nameFields = {
  payer: oneOf('project', 'user'),
  name: text({ bytesMax: 64 }),
  reason: optional(described('Recorded in the admin log.', reason)),
}

const requestShape = record({
  ...nameFields,
  amount: described('The total, in microcredits.', amount()),
  start: described(
    "The first day in the site's time zone, such as `2027-01-01`.",
    text({ bytesMax: 40 }),
  ),
  end: described('The last day, inclusive.', text({ bytesMax: 40 })),
  members: optional(
    described(
      'Required for a project: `ada`, `ada@site`, `%unix-group` or `claim:provider-group`.',
      list(text({ bytesMax: 1_024 }), { max: 5_000 }),
    ),
  ),
  add: optional(
    described(
      '1 adds the amount and dates to the active allocation as a further grant.',
      integer({ min: 0, max: 1 }),
    ),
  ),
  perUserLimit: optional(described('The most that one member may spend.', amount())),
  onExhaustion: optional(described('Defaults to `stop`.', oneOf(...exhaustionActions))),
  overdraft: optional(
    described('With `deprioritize`. Defaults to a tenth of the total.', amount()),
  ),
})
type SetRequest = Shaped<typeof requestShape>

export const allocationEndpoints = [
  endpoint(
    'GET /v1/allocations',
    { ...access, stable: operations.listAllocations },
    params.query({
      payer: params.oneOf(['project', 'user'], undefined),
      name: params.stringParam,
      month: params.optional('a month such as 2027-03', parseMonth),
      after: params.stringParam,
      limit: params.count({ min: 1, max: 1_000, otherwise: 1_000 }),
    }),
    async (node, selection) => ok(listAllocations(accountingOf(node), selection)),
  ),

  endpoint(
    'PUT /v1/allocations',
    {
      ...access,
      stable: operations.setAllocation,
      log: (request, { changed }) => (changed ? commandOf('set', request) : []),
    },
    params.json(requestShape, requestBytesMax),
    setAllocation,
  ),

  endpoint(
    'POST /v1/allocations/remove',
    {
      ...access,
      stable: operations.removeAllocation,
      log: (request, { changed }) => (changed ? commandOf('remove', request) : []),
    },
    params.json(record(nameFields)),
    async (node, { payer, name }, caller) =>
      changeOf(
        node,
        { payer, name },
        await node.watchers.request(node.loop, { kind: 'allowanceRemoved', payer, name }),
        caller,
      ),
  ),
]

async function setAllocation(
  node: Services,
  request: SetRequest,
  caller: Caller,
): Reply<AllocationChange> {
  const { payer, name, members = [], perUserLimit: each, onExhaustion = 'stop' } = request
  const invalid = whyInvalid(node, request)
  if (invalid !== undefined) return refused('malformed', invalid)
  // The price list has the site's time zone.
  const term = termOf(request, zoneOf(node.self.prices ?? { offset_minutes: 0 }))
  if (!term.ok) return refused('malformed', term.refusal)
  const before = allocationOf(accountingOf(node), request)
  const response = await node.watchers.request(node.loop, {
    kind: 'allowanceSet',
    isAdded: request.add === 1,
    wanted: {
      payer,
      name,
      allowance: {
        ...limitsOf(request.amount, onExhaustion, request.overdraft),
        period: 'total',
        term: term.value,
      },
      members: [...new Set(members)].toSorted(),
      ...(each !== undefined && { each }),
    },
  })
  const change = await changeOf(node, request, response, caller)
  if (!change.ok || before?.state !== 'active') return change
  const { allocation, notes } = change.value
  return ok({ ...change.value, notes: [...replacementNotes(before, allocation), ...notes] })
}

/** Warns if a request cuts the active allocation short, or merges its grants. */
function replacementNotes(before: DatedAllocation, after: DatedAllocation): string[] {
  const { renewal } = after
  const next = after.start > before.start ? after : renewal && renewal.start <= after.end && renewal
  if (!next)
    return before.grants && !after.grants
      ? ['its grants are now one total; use --add to change a single grant']
      : []
  const left = BigInt(before.left ?? before.amount)
  return [
    `from ${next.start}, ${amountText(next.amount)} replaces the allocation that was to end on ` +
      `${before.end}, of which ${amountText(left)} is left; to keep both, ` +
      (next === after
        ? `set ${amountText(before.amount)} from ${before.start} to ${before.end} again, then `
        : '') +
      'repeat this command with --add',
  ]
}

function whyInvalid({ users }: Services, request: SetRequest): string | undefined {
  const { payer, name, members, onExhaustion: action = 'stop' } = request
  const hasTermLimit = request.perUserLimit !== undefined
  if (!(payer === 'project' ? projectPattern : userPattern).test(name)) {
    return `expected a ${payer} name of letters, digits, '.', '_' and '-', got ${JSON.stringify(name)}`
  }
  if (request.overdraft !== undefined && action !== 'deprioritize') {
    return 'an overdraft requires the action "deprioritize"'
  }
  if (payer === 'user') {
    return members?.length || hasTermLimit
      ? 'only a project has members and a per-user limit'
      : undefined
  }
  if (!members) return 'a project requires the list of its members'
  const [issue] = memberIssues(members, {
    action,
    hasTermLimit,
    hasClaims: users.claims() !== undefined,
  })
  return members.map(whyNoMember).find((why) => why !== undefined) ?? issue?.[1]
}

async function changeOf(
  node: Services,
  who: PayerName,
  response: MachineResponse,
  caller: Caller,
): Reply<AllocationChange> {
  if (response.kind !== 'done') return refusalOf(response)
  const { site, people: rules } = node.self
  const notes = [
    ...(rules?.everybody
      ? []
      : ['jobs without a project or personal allocation have no limit; see users.allocation']),
    ...(rules?.ownWorkPermille
      ? []
      : ['jobs that run at this site are free; see users.local_price_factor']),
  ]
  // The response describes the stored record, even if the configuration overrides it.
  const allocation = allocationOf({ ...accountingOf(node), self: { site } }, who)
  if (!allocation) return refused('not_found', `${who.name} has been erased`)
  const changed = response.detail !== ''
  // A portal sends thousands of requests, and must not enumerate the directory for each.
  const isBrief = viewerOf(caller)?.token !== undefined
  const unknown = changed ? await node.health.names.changed(allocation, { isBrief }) : []
  if (allocation.state !== 'removed')
    notes.unshift(...unknown.slice(0, namesShownMax).map((one) => one.text))
  return ok({ changed, allocation, notes })
}

/** The members come last, because the admin log shortens long entries. */
function commandOf(verb: string, request: PayerName & Partial<SetRequest>): string[] {
  const options = {
    [request.payer]: request.name,
    amount: request.amount,
    start: request.start,
    end: request.end,
    'per-user-limit': request.perUserLimit,
    'on-exhaustion': request.onExhaustion === 'stop' ? undefined : request.onExhaustion,
    overdraft: request.overdraft,
    reason: request.reason,
  }
  return [
    'billing',
    'allocation',
    verb,
    ...(request.add === 1 ? ['--add'] : []),
    ...Object.entries(options).flatMap(([option, value]) =>
      value === undefined
        ? []
        : [`--${option}`, typeof value === 'string' ? value : creditsText(value)],
    ),
    ...(request.members ?? []).flatMap((member) => ['--member', member]),
  ]
}
