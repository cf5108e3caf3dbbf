// Describes how far a job's results have been copied back into its owner's directories.

import { code, integer, list, named, object, optional, string } from './schema.ts'

export const copyBack = named(
  'CopyBack',
  object(
    {
      state: code(
        ['current', 'pending', 'blocked'],
        '`current`: all finished tasks have been copied back. `blocked`: the last attempt failed.',
      ),
      tasksPending: integer('Number of finished tasks that have not been copied back.'),
      deleted: integer("Number of the owner's files that were deleted."),
      replaced: integer("Number of the owner's files that were replaced."),
      conflicts: integer('Number of conflicts with other changes.'),
      unapplied: integer('Number of result files that were skipped and exist only at the home.'),
      reason: optional(string('Why it is blocked. Absent in lists.')),
      notes: optional(list(string(), 'The first conflicts and other messages. Absent in lists.')),
      notesOmitted: optional(integer('Number of further messages. Absent in lists.')),
    },
    "The copy-back into the owner's directories, as the owner's commands have reported it.",
  ),
)

export const keptRuns = named(
  'KeptRuns',
  object(
    {
      tasks: string('The tasks that have such a run, as ranges.'),
      site: string('Where the first of them ran.'),
      detail: string('Why its run did not count.'),
      command: string('The command that applies the results anyway.'),
    },
    'Runs that were discarded or failed at copy-back, and whose results the home still has.',
  ),
)
