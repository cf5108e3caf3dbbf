// Describes what another site has received of a job's inputs.

import { integer, list, named, object, optional, string } from './schema.ts'

export const receivedFiles = named(
  'ReceivedFiles',
  object(
    {
      site: string('A site that was awarded a task, even if it has run none.'),
      named: optional(
        object(
          {
            files: integer('Their number.'),
            bytes: integer('Their total size.'),
            paths: optional(list(string(), 'Only with `received=1`.')),
          },
          'The files that it gets before a task starts, without images and layers of software. ' +
            'Absent if the home has lost their list.',
        ),
      ),
      offered: integer('Number of further files that it has fetched while it could run a task.'),
      offeredPaths: list(string(), 'The first of these, or all with `received=1`.'),
    },
    "What a site has received of the job's inputs.",
  ),
)
