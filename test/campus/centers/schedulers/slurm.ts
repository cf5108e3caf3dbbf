// Submits and lists jobs at a center with Slurm.

import type { CenterScheduler, ListedJob } from './scheduler.ts'

export const slurm: CenterScheduler = {
  flavour: 'slurm',
  form: (text) => text,
  submitIdle: ({ name, minutes, cores, isHeld, after }) =>
    [
      `sbatch --parsable -J ${name} -A chem -o /dev/null -t ${minutes}`,
      cores && `-N 2 --ntasks-per-node ${cores / 2}`,
      isHeld && '-H',
      after && `-d afterok:${after}`,
      "--wrap 'exec sleep 1d'",
    ].join(' '),
  ifRunning: (id) => `squeue -h -t R -j ${id}`,
  cancel: 'scancel -Q',
  runAndWait: 'sbatch --wait -p main -o home.log job.sh',
  async list(site) {
    const text = await site
      .user('root')
      .run('squeue -h -r -t all -u ada -S i -o "%A|%F|%Z|%T|%r|%N|%k"')
    return text.split('\n').slice(0, -1).map(parseJob)
  },
  show: ({ arrayId }) => `scontrol -o show job ${arrayId}`,
  parseEnds: (text) =>
    text
      .split('\n')
      .filter((line) => line.startsWith('JobId='))
      .map((line) => {
        const field = (key: string): string | undefined =>
          new RegExp(` ${key}=(\\S+)`).exec(line)?.[1]
        const task = field('ArrayTaskId')
        return `${field('JobName')}${task ? `[${task}]` : ''} ${field('JobState')} ${field('ExitCode')}`
      }),
}

function parseJob(line: string): ListedJob {
  const [id = '', arrayId = '', directory = '', state = '', reason = '', nodes = '', ...rest] =
    line.split('|')
  const waiting = reason === 'Dependency' ? 'dependent' : 'pending'
  const isRunning = ['CONFIGURING', 'RUNNING', 'COMPLETING', 'REQUEUED'].includes(state)
  return {
    id,
    arrayId,
    directory,
    phase: state === 'PENDING' ? waiting : isRunning ? 'running' : 'ended',
    hasStarted: /^n[[\d]/.test(nodes),
    state: `${state} (${reason}) on '${nodes}'`,
    comment: rest.join('|'),
  }
}
