// Submits and follows a user's job script in a directory of its own, with only Slurm's commands.

import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { eventually } from '../../harness.ts'
import type { CampusSite } from '../campus.ts'
import { plainPath } from './native-jobs.ts'
import { jobShows, type Column } from './queue-view.ts'

/** Part of a script: runs its traps until the file `stop` exists. */
export const waits = 'until [ -e stop ]; do sleep 1 & wait || :; done'

export function jobDirectory(site: CampusSite, cwd: string, script: string, owner = 'ada') {
  const user = site.user(owner)
  user.write(`${cwd}/job.sh`, `#!/bin/bash\n${script}\n`)
  const run = async (line: string) => (await user.run(`PATH=${plainPath}; ${line}`, { cwd })).trim()
  const read = (name: string) => user.read(`${cwd}/${name}`)
  return {
    run,
    read,
    exists: (name: string) => user.exists(`${cwd}/${name}`),
    submit: (options: string, args = '') => run(`sbatch --parsable ${options} job.sh ${args}`),
    until: (id: string, state: RegExp, columns?: readonly Column[]) =>
      jobShows(site, id, state, columns),
    untilReattached: (id: string) =>
      jobShows(site, id, /^1 RUNNING grid-proxy .*running at/, [
        'RestartCnt',
        'State',
        'Partition',
        'Comment',
      ]),
    untilOutput: (text: string) =>
      eventually(() => read('out').includes(text), { what: `${cwd}/out has '${text}'` }),
    status: (id: string) => site.client.get<JobDetail>(`/v1/jobs/${id}`),
    spool: `/run/gridnode-overflow/users/${user.uid}`,
  }
}
