// Submits and lists jobs at a center with volclava.

import { eventually } from '../../../harness.ts'
import { lsfForm } from './forms.ts'
import type { CenterScheduler, ListedJob } from './scheduler.ts'

export const lsf: CenterScheduler = {
  flavour: 'lsf',
  form: lsfForm,
  submitIdle: ({ name, minutes, cores = 1, isHeld, after }) =>
    [
      `bsub -J ${name} -o /dev/null -W ${minutes} -n ${cores}`,
      isHeld && '-H',
      after && `-w 'done(${after})'`,
      String.raw`sleep 1d | grep -oP '^Job <\K\d+'`,
    ].join(' '),
  ifRunning: (id) => `bjobs ${id} | grep -w RUN`,
  cancel: 'bkill',
  // The output files are written after the job's end is reported.
  runAndWait: `(bsub -K -o home.log -e home.err <job.sh; code=$?
    until grep -qs '^Read file' home.log && [ -e home.err ]; do sleep 0.2; done; exit $code)`,
  // volclava 2.2 starts a new job regardless of its dependency until a periodic check has seen it.
  async pause(site) {
    const root = site.user('root')
    await root.run('badmin hclose all')
    return async () => {
      await eventually(async () =>
        blocksOf(await root.run('bjobs -p -l -u all')).every(
          (block) =>
            !block.includes('Dependency Condition') || /REASONS:\n.*dependency/i.test(block),
        ),
      )
      await root.run('badmin hopen all')
    }
  },
  async list(site) {
    // Without bob's jobs, the list could be empty, which is an error.
    const all = blocksOf(await site.user('root').run('bjobs -a -l -u all'))
    const own = all.filter((block) => field(block, 'User') === 'ada')
    return own.map((block): ListedJob => {
      const [id, state] = [field(block, 'Job'), field(block, 'Status')]
      const reason = /PENDING REASONS:\n *(.*)/.exec(block)?.[1] ?? ''
      const waiting = /dependency/i.test(reason) ? 'dependent' : 'pending'
      return {
        id,
        arrayId: String(Number.parseInt(id)),
        directory: field(block, 'CWD').replace('$HOME', site.user('ada').home),
        phase: /PEND|PSUSP/.test(state) ? waiting : /DONE|EXIT/.test(state) ? 'ended' : 'running',
        hasStarted: /: (\[\d+\] )?started on /i.test(block),
        state: `${state} (${reason})`,
        comment: '',
      }
    })
  },
  show: ({ arrayId }) => `bjobs -l ${arrayId}`,
  parseEnds: (text) =>
    blocksOf(text).map((block) => {
      const code = /Exited with exit code (\d+)/.exec(block)?.[1] ?? 0
      return `${field(block, 'Job Name')} ${field(block, 'Status')} ${code}`
    }),
}

/** Splits the output of `bjobs -l` by job, and joins its wrapped lines. */
function blocksOf(text: string): string[] {
  const parts = text.replaceAll(/\n {21}/g, '').split(/^(?=Job <)/m)
  return parts.filter((part) => part.startsWith('Job <'))
}

function field(block: string, name: string): string {
  return new RegExp(`${name} <([^>]*)>`).exec(block)?.[1] ?? ''
}
