// Schemas of the stable responses about dated allocations, for allocation portals.

import { exhaustionActions } from '../../rules/jobs/users/allowance.ts'
import { termStates } from '../../rules/jobs/users/term.ts'
import { amount, boolean, code, list, named, object, oneOf, optional, string } from './schema.ts'

export const termFields = {
  start: string("The first day in the site's time zone, such as `2027-01-01`."),
  end: string('The last day, inclusive.'),
  state: code(termStates),
}

const grantFields = {
  ...termFields,
  amount: amount('The total, without top-ups.'),
  onExhaustion: code(exhaustionActions),
  overdraft: optional(amount('Present with `deprioritize`.')),
}

export const datedAllocation = named(
  'Allocation',
  object({
    payer: oneOf(['project', 'user']),
    name: string(),
    source: code(['api', 'config'], "An allocation in the site's configuration is read-only."),
    ...grantFields,
    members: list(string()),
    perUserLimit: optional(amount()),
    toppedUp: amount("The sum of the administrator's top-ups."),
    spent: amount('Charges minus refunds, plus the amounts granted to other sites.'),
    held: amount('The amount that is reserved for placed tasks.'),
    left: optional(amount('Absent if exceeding the allocation only causes a warning.')),
    grants: optional(
      list(
        object({ ...termFields, amount: amount() }),
        'The parts of the total, if it has several. Only active ones can be spent.',
      ),
    ),
    renewal: optional(object(grantFields, 'The allocation that follows this one.')),
    usage: optional(
      list(
        object({ user: string(), spent: amount() }),
        "Charges minus refunds of this site's users in the requested month.",
      ),
    ),
  }),
)

export const allocationsPage = named(
  'AllocationsPage',
  object({
    allocations: list(datedAllocation),
    next: optional(string('The value of `after` for the next page. Absent on the last page.')),
  }),
)

export const allocationChange = named(
  'AllocationChange',
  object({
    changed: boolean('False if the request was already in effect.'),
    allocation: datedAllocation,
    notes: list(
      string(),
      'Unknown members of a changed allocation, and settings that let jobs run without a limit.',
    ),
  }),
)
