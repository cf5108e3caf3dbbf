// Schemas of the stable responses about a user's account.

import { termFields } from './allocations.ts'
import { amount, boolean, code, integer, list, named, object, optional, string } from './schema.ts'

const keyRow = named(
  'Key',
  object({
    key: string('The public key in hexadecimal, or the hash of an SSH key.'),
    how: code(
      ['login', 'ssh', 'bound', 'browser', 'remote', 'token'],
      'How the key was proven: by a local login, an SSH key, the administrator (`bound`), or ' +
        'another key of the user.',
    ),
    about: string(),
    sinceEpochMs: integer(),
    untilEpochMs: optional(integer('When the key expires.')),
    isSsh: boolean('Whether this is an SSH key, which may vouch for other keys.'),
  }),
)

export const allowanceRow = named(
  'Allowance',
  object(
    {
      project: optional(string("Project name. Absent for the user's personal allocation.")),
      of: optional(
        string("The project's authority. The amounts are then those of its slices for this site."),
      ),
      gets: amount('The amount per period, or the total of a dated allocation.'),
      period: code(['month', 'quarter', 'year', 'total']),
      term: optional(object(termFields, 'Present for a dated allocation.')),
      spent: amount(),
      held: amount(),
      granted: optional(
        amount(
          "At a project's authority: the slices granted to other homes, which `spent` excludes.",
        ),
      ),
      left: optional(amount('Absent if exceeding the allocation only causes a warning.')),
      untilEpochMs: integer('The end of the period.'),
      beyond: code(['stop', 'slow', 'warn'], 'What happens when the allocation is exhausted.'),
      nearlySpent: optional(
        object(
          { spent: amount(), gets: amount() },
          "Present once 90% of the allocation, or of the project's per-user limit, is spent.",
        ),
      ),
    },
    'An allocation that pays for jobs.',
  ),
)

export const accountResponse = named(
  'Account',
  object({
    user: string(),
    site: string(),
    keys: list(keyRow, 'Empty for a token.'),
    token: optional(
      object(
        {
          name: string(),
          scope: code(['read', 'submit', 'all', 'allocations']),
          budget: amount(),
          spent: amount(),
          held: amount('The amount that is reserved for placed tasks.'),
          left: amount(),
          openJobs: integer(),
          untilEpochMs: integer('When the token expires.'),
        },
        'The token with which the caller has authenticated.',
      ),
    ),
    projects: optional(list(string(), "The user's projects. Absent if there are none.")),
    allowances: list(allowanceRow, 'Empty if spending is not limited.'),
    share: optional(
      object(
        {
          openJobs: integer(),
          openJobsMax: integer(),
          resultBytes: integer('The size of the retained results.'),
          resultBytesMax: integer(),
          inputBytes: optional(
            integer('The size of the inputs of open jobs. Common files count repeatedly.'),
          ),
        },
        "The user's part of the site's limits. It shrinks as other users take theirs.",
      ),
    ),
  }),
)
