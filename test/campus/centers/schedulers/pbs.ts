// Submits and lists jobs at a center with OpenPBS.

import { pbsForm } from './forms.ts'
import type { CenterScheduler, ListedJob } from './scheduler.ts'

type Attributes = Readonly<Partial<Record<string, string>>> & { readonly id: string }

export const pbs: CenterScheduler = {
  flavour: 'posix',
  form: pbsForm,
  submitIdle: ({ name, minutes, cores = 1, isHeld, after }) =>
    [
      `qsub -N ${name} -j oe -o /dev/null -l walltime=${minutes * 60} -l select=1:ncpus=${cores}`,
      isHeld && '-h',
      after && `-W depend=afterok:${after}`,
      '-- /bin/sleep 1d',
    ].join(' '),
  ifRunning: (id) => `qselect -s R | grep -Fx ${id}`,
  cancel: 'qdel',
  runAndWait: 'qsub -W block=true -k oed -o home.log job.sh',
  async list(site) {
    const all = parseJobs(await site.user('root').run('qstat -x -t -f'))
    const own = all.filter((job) => job['Job_Owner']?.startsWith('ada@'))
    return own.map((job): ListedJob => {
      const { id, job_state: state = '', depend = '', comment = '' } = job
      const waiting = depend.includes('after') ? 'dependent' : 'pending'
      return {
        id,
        arrayId: String(Number.parseInt(id)),
        directory: /PBS_O_WORKDIR=([^,]*)/.exec(job['Variable_List'] ?? '')?.[1] ?? '',
        // An array that has begun (B) waits for its subjobs, which are listed too.
        phase: 'QHWB'.includes(state) ? waiting : 'FX'.includes(state) ? 'ended' : 'running',
        hasStarted: job['exec_host'] !== undefined,
        state,
        comment,
      }
    })
  },
  show: ({ id }) => `qstat -x -t -f '${id.replace(/\[\d+\]/, '[]')}'`,
  parseEnds: (text) =>
    parseJobs(text)
      .filter(({ id }) => !id.includes('[]'))
      .map(({ id, Job_Name: name, job_state: state, Exit_status: code }) => {
        // A subjob that has ended is X or F, depending on the state of its array.
        return `${name}${id.replace(/^\d+/, '')} ${state?.replace('X', 'F')} ${code}`
      }),
}

/** Parses the output of `qstat -f`. */
function parseJobs(text: string): Attributes[] {
  const blocks = text.replaceAll('\n\t', '').split(/^Job Id: /m)
  return blocks.slice(1).map((block) => {
    const pairs = [...block.matchAll(/^ +(\S+) = (.*)/gm)].map(
      ([, key, value]) => [key!, value!] as const,
    )
    return { ...Object.fromEntries(pairs), id: block.slice(0, block.indexOf('\n')) }
  })
}
