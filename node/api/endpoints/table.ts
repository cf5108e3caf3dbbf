// All endpoints of the local API. They are for good: a route, its parameters and the keys of its
// JSON keep their meaning, and new ones come beside them.

import { billingEndpoints } from './billing.ts'
import { consoleJobEndpoints } from './console-jobs.ts'
import { consoleEndpoints } from './console.ts'
import { jobEndpoints } from './jobs.ts'
import { ledgerEndpoints } from './ledger.ts'
import { quoteEndpoints } from './quotes.ts'
import { relationEndpoints } from './relations.ts'
import { reportEndpoints } from './reports.ts'
import { siteEndpoints } from './site.ts'
import { templateEndpoints } from './templates.ts'
import { usersEndpoints } from './users.ts'

export const endpoints = [
  ...siteEndpoints,
  ...jobEndpoints,
  ...quoteEndpoints,
  ...usersEndpoints,
  ...ledgerEndpoints,
  ...reportEndpoints,
  ...consoleEndpoints,
  ...consoleJobEndpoints,
  ...templateEndpoints,
  ...billingEndpoints,
  ...relationEndpoints,
]
