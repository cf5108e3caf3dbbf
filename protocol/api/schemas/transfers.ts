// Schemas for the transfers of a job's files.

import { clientPhases } from '../../rules/jobs/data/progress-report.ts'
import { code, flag, integer, named, object, optional, string } from './schema.ts'

export const progressRow = named(
  'Progress',
  object({
    phase: code(
      [...clientPhases, 'staging', 'returning'],
      'The owner reads, packs and sends the inputs to the home. A host stages them and returns the results, which the owner copies back.',
    ),
    site: optional(string('The host.')),
    bytesDone: integer(),
    bytesTotal: integer(),
    secondsLeft: optional(integer('At the average rate so far.')),
  }),
)

export const transferRow = named(
  'Transfer',
  object({
    site: string(),
    from: code(['home', 'urls'], 'Where the site fetches from. Image layers count as URLs.'),
    bytesDone: integer(),
    bytesTotal: integer(),
    unpacking: flag('The site is unpacking an image or a layer.'),
    throttled: flag("The site is waiting for a server's rate limit."),
  }),
)
